from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("django_shop", "0001_orders"),)
    operations = (
        migrations.AddField("Order", "customer", models.ForeignKey("auth.User", models.CASCADE)),
        migrations.CreateModel("Invoice", [("id", models.BigAutoField(primary_key=True))]),
    )
