from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("django_shop", "0003_totals"),)
    operations = (
        migrations.AddField("Refund", "total", models.IntegerField()),
        migrations.CreateModel("Return", [("id", models.BigAutoField(primary_key=True))]),
    )
