-- The objects that mode logical installs in the application's database on every node. OWNER is replaced by the database owner.

-- Event triggers call functions of this schema as whichever role runs DDL.
grant usage on schema postgres_cluster to public;

-- The DDL queue. Each statement runs when its row is inserted, so a subscriber runs it at exactly the same position in the change stream as
-- the publisher did.
create table if not exists postgres_cluster.statements (
  id bigint generated always as identity primary key,
  sql text not null,
  search_path text not null default current_setting('search_path'),
  file text,
  at timestamptz not null default now()
);
-- The session settings that affect the statement's meaning. Set only for statements captured by an event trigger (ddlReplication.sql).
alter table postgres_cluster.statements add column if not exists settings jsonb;
alter table postgres_cluster.statements owner to current_user;
grant select, insert on postgres_cluster.statements to OWNER;

-- Whether a queued statement is one of ours that needs a superuser: a call of one of these functions, with nothing but literals.
create or replace function postgres_cluster.is_step(sql text) returns bool language sql immutable set search_path = pg_catalog, pg_temp as $$
  select sql ~ format('^select postgres_cluster[.](make_roles|follow|forget_rows|empty_partition|set_value)[(]%s(, %1$s)*[)]$',
                      $literal$(('[^']*')+|E('([^'\\]|\\\\)*')+)$literal$)
$$;

create or replace function postgres_cluster.run_step(sql text) returns void
  language plpgsql security definer set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
begin
  if not (pg_has_role(session_user, 'subscriber', 'usage') and postgres_cluster.is_step(sql)) then
    raise insufficient_privilege using message = 'only replication may run this statement';
  end if;
  begin
    execute sql;
  exception when syntax_error_or_access_rule_violation or invalid_schema_name then -- the statement that created its table was skipped
    raise warning 'left out: % (%)', sqlerrm, sql;
  end;
end $$;
revoke execute on function postgres_cluster.run_step from public;
grant execute on function postgres_cluster.run_step to subscriber;

-- A new subscriber copies the whole schema, and then streams from a slot that is slightly older.
create or replace function postgres_cluster.is_known(queued postgres_cluster.statements) returns bool
  language sql set search_path = pg_catalog, pg_temp as $$
  select exists (select from postgres_cluster.statements where id = queued.id)
$$;

-- Decides as whom a queued statement runs: a step as the superuser, any other as the database owner. Returns whether the caller, which is
-- then no superuser, still has to replay the statement.
create or replace function postgres_cluster.dispatch(queued postgres_cluster.statements) returns bool
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare is_step bool := postgres_cluster.is_step(queued.sql);
begin
  if is_step and not pg_has_role('subscriber', 'usage') then
    raise insufficient_privilege using message = 'only replication may queue this statement';
  end if;
  -- The statement was captured by a trigger on this node, so it has run already.
  if current_setting('postgres_cluster.running', true) = 'on' then return false; end if;
  -- A major upgrade replicates both this row and the statement's effect, except for `set_value`, which fires no event trigger.
  if session_user = 'postgres_cluster_upgrade' and not (is_step and starts_with(queued.sql, 'select postgres_cluster.set_value(')) then
    return false;
  end if;
  -- Keep clients from queueing for long behind an apply worker that waits for a lock. The worker retries.
  if current_setting('session_replication_role') = 'replica' then perform set_config('lock_timeout', '1s', true); end if;
  if is_step then
    perform postgres_cluster.run_step(queued.sql);
  elsif pg_has_role('postgres', 'usage') then
    perform postgres_cluster.run_as('OWNER', array[format('select postgres_cluster.replay(%L)', queued)]);
  else
    return true;
  end if;
  return false;
end $$;

-- Has no search_path of its own, so that a schema file's `set local` lasts. A superuser runs this function too: every name is qualified.
create or replace function postgres_cluster.run_statement() returns trigger language plpgsql as $$
begin
  if postgres_cluster.is_known(new) then return null; end if;
  if postgres_cluster.dispatch(new) then perform postgres_cluster.replay(new); end if;
  return new;
end $$;

-- Runs a queued statement as the database owner. Never called as a superuser.
create or replace function postgres_cluster.replay(queued postgres_cluster.statements) returns void language plpgsql as $$
declare
  caller text := current_setting('role');
  switches bool := current_user <> pg_get_userbyid('OWNER'::regrole);
  before jsonb;
begin
  if switches then set local role OWNER; end if;
  perform set_config('postgres_cluster.running', 'on', true);
  perform set_config('search_path', queued.search_path, true);
  if queued.settings is null then
    begin
      execute queued.sql;
    exception when integrity_constraint_violation then
      if current_setting('session_replication_role') <> 'replica' then raise; end if;
      perform postgres_cluster.repeat(statement) from postgres_cluster.split(queued.sql); -- one by one, so that a subscriber can skip one
    end;
  else
    before := (select jsonb_object_agg(key, current_setting(key)) from jsonb_object_keys(queued.settings) key);
    perform set_config(key, value, true) from jsonb_each_text(queued.settings);
    perform postgres_cluster.repeat(queued.sql);
    perform set_config(key, value, true) from jsonb_each_text(before);
  end if;
  if current_setting('session_replication_role') = 'replica' and queued.sql ~* '\m(function|check|generated|expression)\M' then
    perform postgres_cluster.pin_search_paths(queued.search_path);
  end if;
  perform set_config('postgres_cluster.running', '', true);
  if switches then perform set_config('role', caller, true); end if;
end $$;

-- Subscriber: replication workers have an empty search_path, so a function called by a check constraint or generated column could not
-- resolve unqualified names. Sets the search_path of such functions to `path`, their own schema and `public`.
create or replace function postgres_cluster.pin_search_paths(path text) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare called record;
begin
  for called in
    select distinct p.oid::regprocedure::text as name, concat_ws(', ', nullif(path, ''), pronamespace::regnamespace, 'public') as path
      from pg_depend d join pg_proc p on p.oid = refobjid join pg_language l on l.oid = prolang
     where refclassid = 'pg_proc'::regclass and lanname in ('sql', 'plpgsql') and prosqlbody is null and pg_has_role(proowner, 'usage')
       and (not prosecdef or proowner = 'OWNER'::regrole)
       and (classid = 'pg_constraint'::regclass or classid = 'pg_attrdef'::regclass and exists (
              select from pg_attrdef a join pg_attribute on attrelid = adrelid and attnum = adnum where a.oid = objid and attgenerated <> ''))
       and not exists (select from unnest(proconfig) setting where starts_with(setting, 'search_path='))
       and not exists (select from pg_depend where classid = d.refclassid and objid = p.oid and deptype = 'e')
  loop
    perform set_config('search_path', called.path, true);
    execute pg_catalog.format('alter function %s set search_path from current', called.name);
    perform pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
  end loop;
end $$;

-- Replays a statement of the publisher. One that can never succeed is skipped with a warning, because it would block all replication.
create or replace function postgres_cluster.repeat(statement text) returns void language plpgsql as $$
begin
  perform set_config('check_function_bodies', 'off', true);
  execute statement;
exception
  when foreign_key_violation then
    begin
      execute statement || E'\n not valid'; -- the referenced rows are not published
    exception when foreign_key_violation or syntax_error_or_access_rule_violation then -- not every statement accepts NOT VALID
      raise warning 'left out: the rows that the statement refers to are not on this subscriber (%)', statement;
    end;
  when others then
    -- A materialized view's query may fail on the subscriber's rows, or read another one that was refreshed only on the publisher.
    if sqlstate ~ '^(2[12]|55000|P0)' and (select words ~ '^create materialized view\M' from postgres_cluster.split(statement) limit 1)
       and statement !~* '\mwith\s+no\s+data\s*$' then
      raise warning 'created without rows: % (%)', sqlerrm, statement;
      perform postgres_cluster.repeat(regexp_replace(statement, '\mwith\s+data\s*$', '', 'i') || E'\n with no data');
      return;
    end if;
    if postgres_cluster.waits(sqlstate, sqlerrm, statement) then raise; end if;
    raise warning 'left out: % (%)', sqlerrm, statement;
end $$;

-- Whether to retry a failed statement until it succeeds. If not, it is skipped, and `up` repairs any drift that affects rows.
create or replace function postgres_cluster.waits(state text, message text, statement text) returns bool language plpgsql as $$
declare name text := '(?:"(?:[^"]|"")+"|[[:alpha:]_][[:alnum:]_$]*)';
begin
  -- Data or constraint error: local rows conflict, so retry. But skip if the table is not replicated (it is entirely local), or if only
  -- some of its columns are, since its rows cannot satisfy constraints on the other columns.
  if state ~ '^2[23]' then
    name := substring(statement, format('(?i)\m(?:table|on)\s+(?:if\s+exists\s+)?(?:only\s+)?(%s(?:\.%1$s)?)', name));
    return name is null or exists (select from postgres_cluster.copies where relation = to_regclass(name)
                                     and (state !~ '^23' or definition->>'columns' is null));
  end if;
  -- The statement needs a superuser, was already run locally, or depends on one that was skipped. Retry only if a table needs a missing
  -- extension, which can still be declared.
  if state ~ '^(42|3F|2B|0A|55000)' then
    return message ~ '^(type|function|operator|operator class|access method|foreign-data wrapper) .* does not exist'
       and (select bool_or(words ~ '^(create|alter) ((global|local|unlogged|unique|foreign) )*(table|index|type|domain)\M' and words !~ '\mtrigger\M')
              from postgres_cluster.split(statement));
  end if;
  return true;
end $$;
create or replace trigger run before insert on postgres_cluster.statements
  for each row execute function postgres_cluster.run_statement();
alter table postgres_cluster.statements enable always trigger run;

-- Publisher: the schema files that have been applied.
create table if not exists postgres_cluster.files (
  path text primary key,
  sha256 text not null,
  at timestamptz not null default now()
);

-- Publisher: the schemas whose tables are all published. A null schema means all schemas.
create table if not exists postgres_cluster.published_schemas (publication name not null, schema name);

-- Publisher: new tables whose DDL could not be replicated. They stay unpublished until `up` creates them on the subscribers.
create table if not exists postgres_cluster.unsent (relation oid not null);

-- Subscriber: the system identifier of the publisher that the schema was copied from. `position` is the LSN at which its base backup ends;
-- it is set only between seeding and subscribing.
create table if not exists postgres_cluster.origin (publisher text not null);
alter table postgres_cluster.origin add column if not exists position pg_lsn;

-- Subscriber: the column list, row filter and operations with which each table was synchronized.
create table if not exists postgres_cluster.copies (
  relation regclass primary key,
  definition jsonb not null
);

select postgres_cluster.guard_tables(pg_get_userbyid('OWNER'::regrole));

-- The owner must be able to dump the whole database.
grant select on all tables in schema postgres_cluster to OWNER;
grant select on all sequences in schema postgres_cluster to OWNER;

-- Subscriber: empties tables and restarts their table synchronization, by resetting their state in pg_subscription_rel. The apply worker
-- caches that state, so it is restarted while the tables are locked. Other tables keep replicating.
create or replace function postgres_cluster.copy_again(variadic tables text[]) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  target text;
  silence text;
  restore text;
begin
  perform pg_terminate_backend(pid, 5000) from pg_stat_subscription where relid = any(tables::regclass[]); -- running sync workers
  set local session_replication_role = replica; -- disables triggers and foreign keys
  for target, silence, restore in
    select concat(case when relkind <> 'p' then 'only ' end, c.oid::regclass),
           string_agg(format('alter table only %s disable trigger %I', tree.relation, tgname), '; ') filter (where tgname is not null),
           string_agg(format('alter table only %s enable %s trigger %I', tree.relation, mode, tgname), '; ') filter (where tgname is not null)
      from pg_class c cross join lateral (select c.oid::regclass as relation union select relid from pg_partition_tree(c.oid)) tree
      left join (select *, case tgenabled when 'A' then 'always' else 'replica' end as mode from pg_trigger
                  where tgenabled in ('A', 'R') and not tgisinternal) fires on tgrelid = tree.relation
     where c.oid = any(tables::regclass[]) group by c.oid, relkind
  loop
    execute format('lock table %s', target);
    execute coalesce(silence, '');
    begin
      execute format('truncate %s', target);
    exception when feature_not_supported then -- a foreign key references the table; the same rows will be copied back
      perform postgres_cluster.delete_from(target);
    end;
    execute coalesce(restore, '');
  end loop;
  set local session_replication_role = origin;
  perform pg_replication_origin_drop(roname) from pg_replication_origin join pg_subscription_rel
    on roname = format('pg_%s_%s', srsubid, srrelid) where srrelid = any(tables::regclass[]);
  -- State d: an earlier synchronization was started, and may have left a slot behind.
  update pg_subscription_rel set srsubstate = case srsubstate when 'r' then 'i' else 'd' end, srsublsn = null
   where srrelid = any(tables::regclass[]);
  perform pg_terminate_backend(pid) from pg_stat_subscription where worker_type = 'apply';
end $$;

-- Subscriber: before `schemas` are dropped, moves local tables (those not in `theirs`, the publisher's list) to a new schema.
create or replace function postgres_cluster.keep_tables(schemas name[], theirs text[]) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  moment timestamptz := clock_timestamp();
  own record;
begin
  for own in
    select c.oid::regclass as relation, format('kept_%s_%s', to_char(moment, 'YYYYMMDD_HH24MISS'), nspname)::name as schema
      from pg_class c join pg_namespace n on n.oid = relnamespace
     where nspname = any(schemas) and relkind in ('r', 'p') and format('%I.%I', nspname, relname) <> all(theirs)
       and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')
  loop
    raise warning '% is kept in schema %', own.relation, own.schema;
    execute format('create schema if not exists %I; alter table %s set schema %1$I', own.schema, own.relation);
  end loop;
end $$;

-- Subscriber: a replicated TRUNCATE fails while a table outside of it references the truncated one. Drops such foreign keys, of local
-- tables and of `referring`. Both arguments are unqualified, as in PostgreSQL's error. Returns the statements that recreate the keys.
create or replace function postgres_cluster.allow_truncate(truncated name, referring name) returns table (dropped text)
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare key record;
begin
  for key in
    select conrelid::regclass as relation, conname, pg_get_constraintdef(k.oid) as definition
      from pg_constraint k join postgres_cluster.copies on relation = coalesce(pg_partition_root(confrelid), confrelid)
     where contype = 'f' and conparentid = 0
       and exists (select from pg_class where relname = truncated and coalesce(pg_partition_root(oid), oid) = relation)
       and (exists (select from pg_class where relname = referring and conrelid in (oid, pg_partition_root(oid)))
            or coalesce(pg_partition_root(conrelid), conrelid) not in (select c.relation from postgres_cluster.copies c))
  loop
    perform postgres_cluster.run_as(relowner, array[format('alter table %s drop constraint %I', key.relation, key.conname)])
       from pg_class where oid = key.relation;
    dropped := format('alter table %s add constraint %I %s', key.relation, key.conname, key.definition);
    return next;
  end loop;
  if found then return; end if;
  -- The hint works because no changes are applied to a table while it is being synchronized.
  raise exception 'there is no such foreign key on this subscriber' using hint = format(
    'If replication is still stalled, the foreign key is created in the same transaction as the TRUNCATE. Copy that table again instead: %s',
    (select string_agg(format('select postgres_cluster.copy_again(%L)', relation), ' or ')
       from postgres_cluster.copies join pg_class on oid = relation where relname = truncated));
end $$;

-- Deletes rows with the rights of their table's owner. `rows`: a table, and optionally a WHERE clause.
create or replace function postgres_cluster.delete_from(rows text) returns void language sql set search_path = pg_catalog, pg_temp as $$
  select postgres_cluster.write_as_owner(substring(rows, '(?i)^ *(?:only +)?((?:"[^"]*"|[^[:space:]"])+)')::regclass,
                                         array['set constraints all immediate', 'delete from ' || rows])
$$;
