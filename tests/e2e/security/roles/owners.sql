-- Objects that their owners could not create again, and objects that need a superuser. A superuser runs this.
create extension citext;
create extension postgres_fdw;
create schema closed;
create function closed.valid(int) returns bool language sql immutable as 'select true';
create function closed.fire() returns trigger language plpgsql security definer as 'begin return new; end';
revoke execute on all functions in schema closed from public;
create table closed.kinds (id int primary key);
create table closed.log (id serial primary key, number int generated always as identity, kind int references closed.kinds,
  name citext, check (closed.valid(kind)));
create trigger fire before insert on closed.log for each row execute function closed.fire();
create statistics closed.kinds_and_names on kind, name from closed.log;
alter table closed.log owner to "etl postgres";
revoke all on closed.log from "etl postgres";
grant select (name), insert on closed.log to app with grant option;
comment on table closed.log is e'größer\n--\n-- Name: log; Type: TABLE; Schema: closed; Owner: postgres';
alter default privileges for role app grant select on tables to etl;

create table events (id int primary key) partition by list (id);
create table events_1 partition of events for values in (1);
create table events_2 partition of events for values in (2);
alter table events owner to app;
alter table events_1 owner to etl;
set session authorization app;
grant select on events to etl with grant option;
set session authorization etl;
grant select on events to "etl postgres";
reset session authorization;

create function " DEFAULT "(int, int) returns int language internal leakproof strict set log_statement = 'none' as 'int4pl';
alter function " DEFAULT " owner to app;
create type span as range (subtype = float8);
alter type span owner to etl;
create operator class reversed for type int using hash as operator 1 =, function 1 hashint4(int);
create server remote foreign data wrapper postgres_fdw;
create user mapping for app server remote options (user 'remote');
create foreign table far (id int) server remote;
alter foreign table far owner to app;
create publication everything for all tables with (publish = 'insert');
create function noted() returns event_trigger language plpgsql as 'begin end';
create event trigger noted on ddl_command_end execute function noted();
create materialized view by_key as select id, name from closed.log group by id with no data;
create index on by_key (id);
