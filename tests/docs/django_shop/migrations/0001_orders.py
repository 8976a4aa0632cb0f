from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("auth", "__latest__"),)
    operations = (migrations.CreateModel("Order", [("id", models.BigAutoField(primary_key=True))]),)
