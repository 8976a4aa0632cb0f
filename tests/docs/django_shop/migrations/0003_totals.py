from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("django_shop", "0002_invoices"),)
    operations = (
        migrations.AddField("Invoice", "total", models.IntegerField(db_index=True)),
        migrations.CreateModel("Refund", [("id", models.BigAutoField(primary_key=True))]),
    )
