alter table readings alter column value type numeric using round(value::numeric, 3);
alter table sensors drop column place;
