import uuid

from django.contrib.postgres.operations import AddIndexConcurrently, TrigramExtension
from django.db import migrations, models


class Migration(migrations.Migration):
    atomic = False
    dependencies = [("shop", "0003_changes")]

    operations = [
        migrations.AlterField("Product", "public_id", models.UUIDField(default=uuid.uuid4, unique=True)),
        AddIndexConcurrently("Product", models.Index(fields=["made"], name="product_made")),
        TrigramExtension(),
        migrations.RunSQL(
            """
            create table shop_old as select * from shop_product;
            alter table shop_product add column token uuid not null default gen_random_uuid();
            drop table shop_old; -- it isn't needed; really
            do $$ begin execute 'create view shop_cheap as select * from shop_product where price < 10'; end $$;
            """
        ),
    ]
