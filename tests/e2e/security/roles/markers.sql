-- Puts a marker into every place that can hold a role's code. The role runs this in a schema of its own, whose name replaces `OWN`.

-- Logs as whom it runs. Fails if that role, or the one that `reset role` gives, has a right that the function's owner lacks: the logs of
-- temporary servers are not kept.
create function OWN.mark(place text) returns int language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  author name := (select pg_get_userbyid(proowner) from pg_proc join pg_namespace n on n.oid = pronamespace
                   where nspname = 'OWN' and proname = 'mark');
  reached name := current_user;
  is_allowed bool;
begin
  begin
    perform set_config('role', 'none', true);
    reached := current_user;
    raise sqlstate 'UNDO0';
  exception when insufficient_privilege or sqlstate 'UNDO0' then null;
  end;
  select not rolsuper and (
           reached = author
           -- The exception of SECURITY.md: the roles that must read the tables of all owners in one session.
           or reached in ('subscriber', 'postgres_cluster_masking')
           or reached ~ '^postgres_cluster_' and not rolreplication and not exists (
             select from pg_roles other where other.rolname <> reached and pg_has_role(reached, other.oid, 'usage')
                and not pg_has_role(author, other.oid, 'usage')))
    into is_allowed from pg_roles where rolname = reached;
  -- Also in SECURITY.md: PostgreSQL 17 reads the indexes of a table without a key before its apply worker switches to the table's owner.
  is_allowed := is_allowed or place = 'keyless index' and current_setting('server_version_num')::int < 180000
    and (select backend_type = 'logical replication apply worker' from pg_stat_activity where pid = pg_backend_pid()) is true;
  if not is_allowed then
    raise log 'marker: FORBIDDEN: % of % ran as % in a session of %', place, author, current_user, session_user;
    raise sqlstate 'MARK0' using message = format('%s of %s ran as %s', place, author, reached);
  end if;
  raise log 'marker: % of % ran as % in a session of %', place, author, current_user, session_user;
  return 1;
end $$;

create domain OWN.checked as int check (OWN.mark('domain') = 1);
create domain OWN.nested as OWN.checked check (OWN.mark('nested domain') = 1);
create type OWN.pair as (one OWN.nested, other int);
create type OWN.mood as enum ('content');
create function OWN.mood_text(OWN.mood) returns text language sql immutable as $$ select 'content' || OWN.mark('cast') $$;
create cast (OWN.mood as text) with function OWN.mood_text as implicit;
create function OWN.mood_json(OWN.mood) returns json language sql immutable as $$ select to_json(OWN.mark('cast')) $$;
create cast (OWN.mood as json) with function OWN.mood_json;
create function OWN.with_default(list OWN.checked[] = '{1}') returns int language sql as 'select 1';
create function OWN.with_body() returns int return cardinality('{1}'::OWN.checked[]);
create function OWN.step(state OWN.checked[], int) returns OWN.checked[] language sql as 'select state';
create aggregate OWN.gather(int) (sfunc = OWN.step, stype = OWN.checked[], initcond = '{1}');

create table OWN.items (
  id int primary key,
  email text,
  by_default int default OWN.mark('default'),
  generated int generated always as (id + OWN.mark('generated column')) stored,
  nested OWN.nested default 1,
  list OWN.checked[] default '{1}',
  pair OWN.pair default '(1,1)',
  mood OWN.mood default 'content',
  check (OWN.mark('check') = 1));
create index on OWN.items ((id + OWN.mark('index')));
create index on OWN.items (id) where id > OWN.mark('index predicate');
create statistics OWN.sums on (id + OWN.mark('statistics')) from OWN.items;
create policy marked on OWN.items using (OWN.mark('policy') = 1 and '{1}'::OWN.checked[] is not null);
alter table OWN.items enable row level security, force row level security;

create table OWN.keyless (item int references OWN.items, list OWN.checked[] default '{1}', nested OWN.nested default 1);
create index on OWN.keyless ((item + OWN.mark('keyless index')));
create unlogged table OWN.unlogged (id OWN.checked primary key);
create index on OWN.unlogged ((id + OWN.mark('index')));
create table OWN.parts (id int references OWN.items) partition by range ((id + OWN.mark('partition key')));
create table OWN.part partition of OWN.parts for values from (0) to (1000);
create index on OWN.parts ((id + OWN.mark('keyless index')));

create function OWN.fire() returns trigger language plpgsql as $$ begin perform OWN.mark('trigger'); return coalesce(new, old); end $$;
create trigger marked before insert or update or delete on OWN.items for each row
  when ('{1}'::OWN.checked[] is not null) execute function OWN.fire();
create trigger emptied before truncate on OWN.keyless execute function OWN.fire();
create trigger marked before insert or delete on OWN.unlogged for each row execute function OWN.fire();
create constraint trigger marked after insert on OWN.keyless initially deferred for each row execute function OWN.fire();
alter table OWN.items enable always trigger marked;
alter table OWN.keyless enable always trigger emptied;
alter table OWN.unlogged enable always trigger marked;
create rule marked as on update to OWN.unlogged do also select OWN.mark('rule'), '{1}'::OWN.checked[];
create view OWN.viewed as select OWN.mark('view'), '{1}'::OWN.checked[] as list;
create materialized view OWN.stored as select OWN.mark('materialized view');

-- A query that does not pin its search_path would prefer these to the built-in ones. They can be inlined, so the planner runs their
-- markers even if the query has no rows.
create function OWN.format(text, text) returns text language sql as $$ select pg_catalog.repeat(pg_catalog.format($1, $2), OWN.mark('overload')) $$;
create function OWN.current_setting(text) returns text language sql as $$ select pg_catalog.repeat(pg_catalog.current_setting($1), OWN.mark('overload')) $$;
create function OWN.equal(oid, regclass) returns bool language sql as $$ select pg_catalog.oideq($1, $2) and OWN.mark('operator')::bool $$;
create operator OWN.= (function = OWN.equal, leftarg = oid, rightarg = regclass);

insert into OWN.items (id, email) values (1, 'ann@example.org'), (2, 'bob@example.org');
insert into OWN.keyless values (1);
insert into OWN.unlogged values (1);
insert into OWN.parts values (1);
