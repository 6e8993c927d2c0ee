-- DDL capture for a major upgrade, installed in each database on both sides. All tables are published, and each schema change is replicated
-- as a row of `statements`, in order with the row changes. The initial copy includes these objects, so they also serve reverse replication.
-- Correctness does not depend on every statement being replicated: both sides are compared before a cutover.
-- publish.ts replaces the prefix `upgrade.` with the schema's name, and SHARED, in parentheses, with the query in globalObjects.sql.

-- The tables that store rows, without pg_repack's transient ones. `can_be_sent`: since version 18, PostgreSQL refuses updates of a
-- published table whose replica identity has a generated column. `needs_identity`: a declared publication may leave a table without a
-- replica identity on purpose, so that updates fail instead of stopping the subscribers; such a table is left as it is.
create or replace view upgrade.tables as
  select c.oid::regclass as relation, relowner::regrole as owner, relreplident as identity, has_key,
         exists (select from pg_publication_rel join pg_publication p on p.oid = prpubid
                  where prrelid = c.oid and pubname = 'postgres_cluster_upgrade') as is_sent,
         relreplident <> 'f' and pg_get_replica_identity_index(c.oid) is null
           and not exists (select from pg_publication_rel join pg_publication p on p.oid = prpubid
                  where (prrelid = c.oid or prrelid in (select relid from pg_partition_ancestors(c.oid))) and pubupdate and pubdelete
                    and obj_description(p.oid, 'pg_publication') = 'declared in the stack config') as needs_identity,
         relpersistence = 'p' and not exists (select from pg_attribute where attrelid = c.oid and attgenerated <> '' and not attisdropped
           and coalesce((select attnum = any(indkey) from pg_index where indexrelid = pg_get_replica_identity_index(c.oid)), true)) as can_be_sent
    from pg_class c join pg_namespace n on n.oid = relnamespace,
         lateral (select exists (select from pg_index where indrelid = c.oid and indisprimary and indimmediate)) key(has_key)
   where relkind = 'r' and nspname !~ '^(pg_|(information_schema|repack|postgres_cluster_upgrade)$)'
     and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e');

-- ---- On both sides

create or replace function upgrade.identify(target regclass, as_a_whole bool) returns void language plpgsql as $$
begin
  if as_a_whole then
    insert into upgrade.identified select target, case relreplident when 'n' then 'nothing' else 'default' end from pg_class where oid = target;
    execute format('alter table only %s replica identity full', target);
  else
    execute format('alter table only %s replica identity %s', target, (select min(former) from upgrade.identified where relation = target));
    delete from upgrade.identified where relation = target;
  end if;
end $$;

create or replace function upgrade.set_sent(target regclass, is_sent bool) returns void language plpgsql as $$
begin
  execute format('alter publication postgres_cluster_upgrade %s table only %s', case when is_sent then 'add' else 'drop' end, target);
  -- `refresh publication` would read what is published now, not at this position of the stream.
  insert into pg_subscription_rel (srsubid, srrelid, srsubstate)
    select s.oid, target, 'r' from pg_subscription s join pg_database d on d.oid = subdbid
     where subname = 'postgres_cluster_upgrade' and datname = current_database()
       and not exists (select from pg_subscription_rel where srsubid = s.oid and srrelid = target);
end $$;

-- Returns the statements that create roles and privileges. Omits passwords and settings, because CDC clients can read the result.
create or replace function upgrade.rights() returns text[] language sql as $rights$
  select array_agg(make order by rank, age) from (SHARED) facts where kind = 'rights' and coalesce(database = current_database(), true)
$rights$;

create or replace function upgrade.read_sequences() returns table (name text, value bigint, is_used bool) language plpgsql as $$
begin
  for name in select oid::regclass from pg_class where relkind = 'S' and relpersistence <> 't' loop
    execute format('select last_value, is_called from %s', name) into value, is_used;
    return next;
  end loop;
end $$;

-- Not as the superuser: a role could give a sequence's name to a view just before it is read. The delegate for our own table reads them all.
create or replace function upgrade.sequences() returns table (name text, value bigint, is_used bool) language sql as $$
  select each.* from upgrade.read_as_owner('upgrade.statements', 'select * from upgrade.read_sequences()', null, 'pg_catalog, pg_temp') line,
    json_to_record(line) each(name text, value bigint, is_used bool)
$$;

-- ---- On the source, where clients write

-- Replicates one statement. Without a role, the subscription's own role runs the statement.
create or replace function upgrade.send(sql text, role name = null, settings jsonb = null) returns void language plpgsql as $$
declare place tid;
begin
  insert into upgrade.statements values (sql, role, settings) returning ctid into place;
  delete from upgrade.statements where ctid = place;
end $$;

-- Calls the function named `step` on this side, and replicates the call to the other.
create or replace function upgrade.run_on_both_sides(step text, target regclass, enable bool) returns void language plpgsql as $$
declare sql text := format('select upgrade.%s(%L, %L)', step, target, enable);
begin
  execute sql;
  perform upgrade.send(sql);
end $$;

-- Publishes a table if possible, with a replica identity that keeps updates working. Returns whether the table was newly published.
create or replace function upgrade.publish(target regclass) returns bool language plpgsql as $$
declare it upgrade.tables;
begin
  select * into it from upgrade.tables where relation = target;
  if it.identity = 'f' and it.has_key and (target, 'default') in (table upgrade.identified) then
    perform upgrade.run_on_both_sides('identify', target, false);
    select * into it from upgrade.tables where relation = target;
  elsif it.can_be_sent and it.needs_identity then
    perform upgrade.run_on_both_sides('identify', target, true);
  end if;
  if it.can_be_sent <> it.is_sent then perform upgrade.run_on_both_sides('set_sent', target, it.can_be_sent); end if;
  return it.can_be_sent and not it.is_sent;
end $$;

-- Replicates rows that logical decoding does not see: those of `create table as`, or of a new column whose default differs per row. They
-- are sent as inserts of a megabyte each, sixteen at a time.
create or replace function upgrade.send_rows(target regclass) returns void language plpgsql
  set datestyle = 'ISO' set intervalstyle = 'postgres' set extra_float_digits = 1 as $$
declare
  write text := 'select upgrade.write_as_owner(%L, %L)';
  names text;
  literals text;
begin
  select string_agg(quote_ident(attname), ', '), string_agg(format('format(''%%L'', %I)', attname), ', ') into names, literals
    from pg_attribute where attrelid = target and attnum > 0 and not attisdropped and attgenerated = '';
  perform upgrade.send(format(write, target, array['set constraints all immediate', format('delete from only %s', target)]));
  perform upgrade.send(format(write, target, array_agg(chunk->>'sql'))) from upgrade.read_as_owner(target, format($query$
      select $1[1] || string_agg(line, '), (') || ')' as sql from (
        select line, sum(octet_length(line) + 100) over (rows unbounded preceding) / 1000000 as part
          from (select array_to_string(array[%s], ', ') as line from only %s offset 0) lines) parts group by part$query$, literals, target),
      array[format('insert into %s (%s) overriding system value values (', target, names)], 'pg_catalog, pg_temp') with ordinality each(chunk, number)
    group by number / 16;
end $$;

-- Publishes the tables that the current statement has changed, directly or indirectly. The statement's locks identify these tables.
create or replace function upgrade.send_tables() returns void language plpgsql as $$
declare
  rewritten oid[] := string_to_array(current_setting('upgrade.rewritten', true), ' ');
  target regclass;
begin
  for target in
    select relation from upgrade.tables where relation = any(array(select relation from pg_locks
      where pid = pg_backend_pid() and mode in ('AccessExclusiveLock', 'ShareUpdateExclusiveLock')))
  loop
    if (upgrade.publish(target) or target = any(rewritten)) and pg_relation_size(target) > 0 then perform upgrade.send_rows(target); end if;
  end loop;
  perform set_config('upgrade.rewritten', '', true);
end $$;

create or replace function upgrade.note_rewrite() returns event_trigger language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if upgrade.rewrite_computes() then
    perform set_config('upgrade.rewritten', btrim(concat(current_setting('upgrade.rewritten', true), ' ', pg_event_trigger_table_rewrite_oid())), true);
  end if;
end $$;

-- Tracks the nesting depth of extension scripts. Their statements are not captured: the scripts run on the target too, and run here as a
-- superuser.
create or replace function upgrade.note_extension() returns event_trigger language plpgsql set search_path = pg_catalog, pg_temp as $$
declare depth int := greatest(nullif(current_setting('upgrade.depth', true), '')::int, 0);
begin
  perform set_config('upgrade.depth', (depth + case tg_event when 'ddl_command_start' then 1 else -1 end)::text, true);
end $$;

-- Returns the statement to replay, or null if the command affects only temporary objects.
create or replace function upgrade.what_was_made(tag text, written text) returns text language sql as $$
  select upgrade.repeatable(tag, written, array_agg(objid order by objsubid)) from pg_event_trigger_ddl_commands()
   where coalesce(object_identity, '') !~ '\m(pg_temp(_\d+)?|repack)\.|^(repack_trigger|postgres_cluster_truncate) '
     and coalesce(written, '') !~ '\mrepack_trigger$'
     and not upgrade.grants_on_temporary(tag, written)
  having count(*) > 0 or tag ~ '^ALTER (PUBLICATION|EXTENSION)'
$$;

-- Returns the statement to replay for a drop. Relations are listed by name, because some in the original statement may be temporary.
create or replace function upgrade.what_was_dropped(tag text, written text) returns text language sql as $$
  select case when tag ~ '^DROP (TABLE|INDEX|VIEW|SEQUENCE)$' then format('%s %s cascade', tag, string_agg(object_identity, ', '))
              else upgrade.repeatable(tag, written, null) end
    from pg_event_trigger_dropped_objects()
   where original and not is_temporary and object_type !~ ' column$'
     and object_identity !~ '\m(pg_temp(_\d+)?|repack)\.|^repack_trigger ' having count(*) > 0
$$;

-- Captures one schema change. A change that cannot be replicated is recorded in `failures`, and never refused.
create or replace function upgrade.send_change() returns event_trigger language plpgsql security definer
  set search_path = pg_catalog, pg_temp set standard_conforming_strings = on set event_triggers = off set jit = off as $$
declare
  author name;
  context text;
  statement text;
  rights text[];
begin
  if (tg_event = 'sql_drop') <> (tg_tag ~ '^DROP') or tg_tag ~ 'SUBSCRIPTION$|^REINDEX' then return; end if;
  if current_setting('upgrade.depth', true) ~ '^[1-9]' then return; end if;
  author := upgrade.statement_author();
  get diagnostics context = pg_context;
  statement := upgrade.written_statement(tg_tag, context);
  statement := case tg_event when 'sql_drop' then upgrade.what_was_dropped(tg_tag, statement) else upgrade.what_was_made(tg_tag, statement) end;
  if statement is null then return; end if;
  rights := upgrade.rights();
  if md5(rights::text) is distinct from current_setting('upgrade.rights', true) then
    perform upgrade.send(format('select upgrade.take_rights(%L)', rights)), set_config('upgrade.rights', md5(rights::text), true);
  end if;
  perform upgrade.send(statement, author, current_setting('upgrade.session')::jsonb);
  if tg_tag = 'ALTER TABLE' then
    perform upgrade.send(format('select upgrade.set_value(%L, %L, %L)', relation, name, value))
       from pg_event_trigger_ddl_commands(), upgrade.computed_values(objid) where value is not null;
  end if;
  perform upgrade.send_tables();
exception when others then
  insert into upgrade.failures (what) values (format('%s was not sent: %s', tg_tag, sqlerrm));
  -- A published table that has lost its key would refuse updates.
  perform upgrade.identify(relation, true) from upgrade.tables where is_sent and needs_identity;
end $$;

-- ---- On the target, which replicates

-- Creates missing roles and privileges. Roles can be created from any database, and no event trigger fires for them.
create or replace function upgrade.take_rights(wanted text[]) returns void language plpgsql as $$
declare
  present text[] := upgrade.rights();
  statement text;
begin
  for statement in select make from unnest(wanted) make where make <> all(present) loop execute statement; end loop;
end $$;

-- The apply worker writes as the table's owner, which PostgreSQL refuses if row security applies to that owner. The cutover reverts this.
create or replace function upgrade.let_owners_write() returns void language plpgsql as $$
declare owner name;
begin
  for owner in select distinct rolname from pg_class join pg_roles r on r.oid = relowner where relforcerowsecurity and not rolbypassrls loop
    execute format('alter role %I bypassrls', owner);
  end loop;
end $$;

create or replace function upgrade.repeat() returns trigger language plpgsql set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
begin
  if new.role is null then
    execute new.sql;
  else
    perform upgrade.run_as(quote_ident(new.role)::regrole, array['set constraints all immediate', new.sql],
      coalesce(new.settings, '{}') || '{"check_function_bodies": "off"}');
    perform upgrade.let_owners_write();
  end if;
  return null;
exception
  -- These errors are transient: the subscription retries.
  when transaction_rollback or insufficient_resources or lock_not_available or system_error or internal_error then raise;
  when others then
    raise warning 'not repeated: % (%)', sqlerrm, left(new.sql, 1000);
    -- Every role can read `failures`, so the statement is truncated before its first literal.
    insert into upgrade.failures (what) values (format('%s: %s', left(regexp_replace(btrim(split_part(new.sql, '''', 1)), '\s+', ' ', 'g'), 200), sqlerrm));
    return null;
end $$;

create or replace trigger repeat before insert on upgrade.statements for each row when (session_user = 'postgres_cluster_upgrade') execute function upgrade.repeat();
alter table upgrade.statements enable always trigger repeat;

-- Database owners must still be able to run pg_dump.
grant usage on schema postgres_cluster_upgrade to public;
grant select on all tables in schema postgres_cluster_upgrade to public;
revoke execute on all functions in schema postgres_cluster_upgrade from public;
grant execute on function upgrade.execute_all, upgrade.read_sequences, upgrade.rewrite_computes, upgrade.computed_values to public;
select upgrade.guard_tables('postgres');
drop function if exists upgrade.run_as(name, text, jsonb);

-- Event triggers fire in the order of their names: these come before users' triggers, which may run DDL in turn. They are enabled always,
-- because a subscriber in mode logical runs DDL with session_replication_role = replica.
do $$
declare wanted record;
begin
  for wanted in select '0 upgrade: ' || name as name, event, function from (values
    ('extension begins', $e$ddl_command_start when tag in ('CREATE EXTENSION', 'ALTER EXTENSION')$e$, 'note_extension'),
    ('extension ends', $e$ddl_command_end when tag in ('CREATE EXTENSION', 'ALTER EXTENSION')$e$, 'note_extension'),
    ('made, 1', 'ddl_command_end', 'note_session'),
    ('made, 2', 'ddl_command_end', 'send_change'),
    ('dropped, 1', 'sql_drop', 'note_session'),
    ('dropped, 2', 'sql_drop', 'send_change'),
    ('rewritten', 'table_rewrite', 'note_rewrite')) triggers(name, event, function)
  loop
    execute format('drop event trigger if exists %1$I; create event trigger %1$I on %2$s execute function upgrade.%3$s();
                    alter event trigger %1$I enable always', wanted.name, wanted.event, wanted.function);
  end loop;
end $$;
