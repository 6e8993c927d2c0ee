-- Schema changes and writes that reach each step of DDL replication. `NEW` is replaced by an unused name.
create domain pg_temp.text as pg_catalog.text check (OWN.mark('temporary type') = 1);
create domain pg_temp.jsonb as pg_catalog.jsonb check (OWN.mark('temporary type') = 1);
create domain pg_temp.regclass as pg_catalog.regclass check (OWN.mark('temporary type') = 1);
create table OWN.NEW as select id, list, nested from OWN.items;
create index on OWN.NEW ((id + OWN.mark('index')));
alter table OWN.items add NEW_list OWN.checked[] default array[pg_backend_pid()]::OWN.checked[];
alter table OWN.items add NEW_random float8 default random();
alter table OWN.NEW add primary key (id);
alter table OWN.parts detach partition OWN.part;
alter table OWN.parts attach partition OWN.part for values from (0) to (1000);
truncate OWN.part;
insert into OWN.parts values (2);
update OWN.parts set id = 1;
truncate OWN.keyless;
insert into OWN.keyless values (1);
update OWN.keyless set item = 2;
update OWN.items set by_default = 2;
refresh materialized view OWN.stored;
