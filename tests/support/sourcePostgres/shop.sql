-- What real databases have.
create role reporting;
create role auditor;
create extension pgcrypto;
create schema ext;
create extension pg_trgm schema ext;
create extension "uuid-ossp";
create extension hstore schema ext;

create table customers (
  id int generated always as identity primary key,
  name text not null,
  email text,
  upper_name text generated always as (upper(name)) stored,
  tags ext.hstore,
  at timestamptz not null default now());
create index customers_name on customers using gin (name ext.gin_trgm_ops);
insert into customers (name, email, tags) select 'Customer ' || n, n || '@example.com', 'a=>1' from generate_series(1, 20000) n;

create schema "Sales Dept";
create table "Sales Dept"."Order Lines" (
  "Id" bigserial primary key,
  "Customer Id" int references customers deferrable initially deferred,
  amount numeric(12, 2), doc jsonb, picture bytea, ratio float8);
insert into "Sales Dept"."Order Lines" ("Customer Id", amount, doc, picture, ratio)
  select 1 + n % 20000, n / 7.0, jsonb_build_object('n', n), decode(md5(n::text), 'hex'), n / 3.0 from generate_series(1, 50000) n;

create table measures (at date not null, value float, primary key (at, value)) partition by range (at);
create table measures_2025 partition of measures for values from ('2025-01-01') to ('2026-01-01');
create table measures_2026 partition of measures for values from ('2026-01-01') to ('2027-01-01');
insert into measures select '2025-06-01'::date + n, n from generate_series(1, 500) n;

create table a (id int primary key, b int);
create table b (id int primary key, a int references a);
insert into a values (1, 1); insert into b values (1, 1);
alter table a add foreign key (b) references b;

create table events (what text, note text);
insert into events select 'event ' || n, e'with\ttabs\nand lines \\ ü' from generate_series(1, 1000) n;

create materialized view totals as select "Customer Id", sum(amount) from "Sales Dept"."Order Lines" group by 1;
create unique index on totals ("Customer Id");
create view recent as select * from customers order by at desc limit 10;
create sequence invoice_number start 1000; select nextval('invoice_number'), nextval('invoice_number');
create type mood as enum ('sad', 'ok', 'happy');
create domain positive as int check (value > 0);
create table moods (id uuid default uuid_generate_v4() primary key, m mood, p positive);
insert into moods (m, p) select 'happy', n from generate_series(1, 10) n;

create function touch() returns trigger language plpgsql as $$ begin new.at := now(); return new; end $$;
create trigger touch before update on customers for each row execute function touch();
create function note_ddl() returns event_trigger language plpgsql as $$ begin end $$;
create event trigger note_ddl on ddl_command_end execute function note_ddl();

alter table customers enable row level security;
alter table customers force row level security;
create policy mine on customers using (true);
create policy audit on customers for select to auditor using (id > 0);
grant select on all tables in schema public to reporting;
alter default privileges in schema public grant select on tables to reporting;
create publication old_one for table customers;
