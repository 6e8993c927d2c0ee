-- Run by the owner of the database. Each table can fail after the rows on which the rules are checked, with an error that quotes "zebra".
create table people (id int primary key, email text unique, full_name text, search tsvector);
insert into people select n, 'zebra' || n || '@corp.test', 'Zebra Lee' || n, to_tsvector('simple', 'Zebra Lee' || n) from generate_series(1, 1500) n;
create function refuse(value text) returns text language plpgsql immutable strict as $$
  begin
    if value !~ 'zebra' then return value; end if;
    raise warning '%', value;
    raise exception '%', value using detail = value, hint = value, column = value, constraint = value, table = value, errcode = 'ZEBRA';
  end $$;
create table late (id int, value text);
insert into late select n, case when n > 1400 then E'zebra\nERROR:  zebra\nCONSTRAINT NAME:  zebra\nSTATEMENT:  zebra' end from generate_series(1, 1500) n;

create table bad_json as select *, null::jsonb as result from late;
create table raising as select *, null::text as result from late;
create table too_long as select *, null::varchar(3) as result from late;
create table checked as select *, null::text as result from late;
alter table checked add constraint short check (length(result) < 3);
create table checked_by_function as select *, null::text as result from late;
alter table checked_by_function add check (refuse(result) <> '');
create table required as select *, '' as result from late;
alter table required alter result set not null;

create table duplicates as select *, null::text as result from late;
create unique index duplicates_result on duplicates (result);
create table excluded as select *, null::text as result from late;
alter table excluded add constraint no_twins exclude (result with =);
create table indexed as select *, null::text as result from late;
create index indexed_number on indexed ((result::int));
create table invites (email text constraint invited references people (email));
insert into invites select email from people;

create table viewed as select *, null::text as result from late;
create materialized view numbers as select result::json::text from viewed;
create table analyzed as select *, null::text as result from late;
create statistics refused on (public.refuse(result)) from analyzed;
