import uuid

import django.utils.timezone
from django.db import migrations, models


def fill(apps, _schema_editor):
    for each in apps.get_model("shop", "Product").objects.all():
        each.public_id = uuid.uuid4()
        each.save()


class Migration(migrations.Migration):
    dependencies = [("shop", "0002_rows")]

    operations = [
        migrations.AddField("Product", "made", models.DateTimeField(default=django.utils.timezone.now)),
        migrations.AddField("Product", "public_id", models.UUIDField(null=True)),
        migrations.RunPython(fill),
        migrations.RenameField("Product", "title", "name"),
        migrations.AlterField("Product", "name", models.TextField()),
        migrations.RemoveField("Product", "owner"),
        migrations.RenameModel("Tag", "Label"),
        migrations.AddConstraint("Product", models.UniqueConstraint(fields=["name", "price"], name="one_price")),
    ]
