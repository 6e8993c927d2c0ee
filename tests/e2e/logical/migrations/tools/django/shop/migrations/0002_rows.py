from django.db import migrations


def fill(apps, _schema_editor):
    product, tag = apps.get_model("shop", "Product"), apps.get_model("shop", "Tag")
    tags = tag.objects.bulk_create(tag(name=f"tag-{n}") for n in range(5))
    for n in range(50):
        product.objects.create(title=f"it's; {n}", price=n).tags.add(tags[n % 5])


class Migration(migrations.Migration):
    dependencies = [("shop", "0001_initial")]
    operations = [migrations.RunPython(fill)]
