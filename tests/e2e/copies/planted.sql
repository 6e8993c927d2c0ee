-- Run by a superuser in the database app. Every personal value and every secret has the word "zebra".
create extension citext;
create extension btree_gist;
create extension postgres_fdw;
create role reporting login password 'zebra-password';
alter database app set app.jwt_secret = 'zebra-setting';
create server other foreign data wrapper postgres_fdw options (host 'zebra.example.com', dbname 'other');
create user mapping for app server other options (user 'remote', password 'zebra-mapping');
grant usage on foreign server other to app;
create subscription feed connection 'host=zebra.example.com password=zebra-subscription' publication feed with (connect = false);
select cron.schedule('mail', '1 seconds', $$insert into public.job_runs select 'zebra-job'$$);

set role app;
create table job_runs (note text);
create foreign table remote_users (id int) server other;
create domain address as citext check (value ~ '@');
create type tier as enum ('free', 'paid');
create table users (
  id int generated always as identity primary key,
  email address not null unique,
  name varchar(40) not null,
  phone text,
  code varchar(8) check (code ~ '^\d*$'),
  token uuid not null unique default gen_random_uuid(),
  tier tier not null default 'free',
  tags text[] not null default '{}',
  manager int references users,
  "Odd ""name""" text,
  greeting text generated always as ('Dear ' || name) stored,
  words tsvector,
  created_at timestamptz not null default now()
);
insert into users (email, name, phone, code, tags, manager, "Odd ""name""", words)
  select 'zebra' || n || '@corp.test', 'Zebra Müller' || n, '+49 30 zebra ' || n, n, '{zebra}', 1, 'zebra', to_tsvector('simple', 'zebra ' || n)
    from generate_series(1, 2000) n;
-- Dead rows, a dropped column, a TOAST table and a large object.
update users set phone = phone || '0' where id % 2 = 0;
alter table users add dropped text;
update users set dropped = 'zebra-dropped';
alter table users drop dropped;
select lo_from_bytea(0, 'zebra-large-object');
grant select on users to reporting;

create table logins (tenant int, id int, email citext not null references users (email), details jsonb, primary key (tenant, id));
insert into logins select id % 3, id, upper(email), '{"ok": true}' from users;
alter table logins enable row level security;
alter table logins force row level security;
create policy everything on logins using (current_user = 'app');

create table events (id bigserial, day date not null, note text, ids uuid[]) partition by range (day);
create table events_old partition of events for values from (minvalue) to ('2026-01-01');
create table events_new partition of events default;
insert into events (day, note, ids)
  select date '2025-12-01' + n % 60, (select string_agg('zebra ' || md5(n::text || m), E'\n') from generate_series(1, 200) m), array[gen_random_uuid()]
    from generate_series(1, 120) n;
create table sessions (email text not null) partition by hash (email);
create table sessions_0 partition of sessions for values with (modulus 2, remainder 0);
create table sessions_1 partition of sessions for values with (modulus 2, remainder 1);
insert into sessions select email from users limit 100;

create schema "Billing";
create table "Billing".accounts (id int primary key, holder text, during daterange, exclude using gist (id with =, during with &&));
create table "Billing".closed_accounts (reason text) inherits ("Billing".accounts);
insert into "Billing".accounts values (1, 'Zebra Open', '[2026-01-01,)');
insert into "Billing".closed_accounts values (2, 'Zebra Closed', null, 'zebra');
alter table "Billing".accounts add check (id > 1) not valid;

create table audits (id serial, row_before jsonb);
insert into audits (row_before) select to_jsonb(users) from users limit 10;
create function audit() returns trigger language plpgsql as $$ begin insert into audits (row_before) values (to_jsonb(new)); return new; end $$;
create trigger audit after insert on users for each row execute function audit();
-- Its body needs the search_path, which pg_dump empties.
create function initial(text) returns text language sql immutable return left($1, 1);
create function slug(text) returns text language plpgsql immutable as $$ begin return initial($1); end $$;
create table tags (name text, slug text generated always as (slug(name)) stored check (slug(name) <> ''));
insert into tags values ('zebra crossing');
create table no_columns ();
insert into no_columns default values;
create table schema_migrations (version text primary key);
insert into schema_migrations values ('20260101');
create materialized view directory as select name, email from users;
create materialized view initials as select left(name, 5) from directory;
create statistics pairs on name, email from users;
reset role;
analyze users, logins, events, directory;
checkpoint;
