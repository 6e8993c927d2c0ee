-- Lets a superuser work on users' objects without running their code as a superuser: see ADR 0110. Creating, planning or loading a table
-- can each run functions of its owner, and those could undo a `set role`. No function here is SECURITY DEFINER, so only a superuser can
-- use them. asOwner.ts replaces the prefix `postgres_cluster.` with the schema's name.

-- Runs statements as the current user, with `settings` in effect.
create or replace function postgres_cluster.execute_all(statements text[], settings jsonb) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  before jsonb := (select jsonb_object_agg(key, current_setting(key)) from jsonb_object_keys(settings) key);
  statement text;
begin
  perform set_config(key, value, true) from jsonb_each_text(settings);
  foreach statement in array statements loop execute statement; end loop;
  set local search_path = pg_catalog, pg_temp;
  perform set_config(key, value, true) from jsonb_each_text(before);
end $$;
grant execute on function postgres_cluster.execute_all(text[], jsonb) to public;

-- Runs statements with the rights of `role`. A refresh is a security-restricted operation of the view's owner: the statements can neither
-- switch roles, nor leave a setting, a deferred trigger or a cursor to the superuser. A SECURITY DEFINER function would allow those three.
create or replace function postgres_cluster.run_as(role regrole, statements text[], settings jsonb = '{}') returns void
  language plpgsql set search_path = pg_catalog, pg_temp set event_triggers = off as $$
declare view text := 'postgres_cluster.run_' || pg_backend_pid();
begin
  if (select rolsuper from pg_roles where oid = role) then
    perform postgres_cluster.execute_all(statements, settings);
    return;
  end if;
  perform set_config('postgres_cluster.work', statements::text, true);
  execute format($sql$
    create materialized view %1$s as
      select where postgres_cluster.execute_all(current_setting('postgres_cluster.work')::text[], %3$L::jsonb) is null with no data;
    alter materialized view %1$s owner to %2$s;
    refresh materialized view %1$s;
    drop materialized view %1$s$sql$, view, role, settings);
end $$;

-- Creates a delegate: a temporary role with the rights of `owner`, to which a privilege can be granted without changing `owner`. The
-- delegate of a superuser only reads and writes rows.
create or replace function postgres_cluster.create_delegate(owner regrole) returns regrole
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  name text := 'postgres_cluster_as_' || replace(gen_random_uuid()::text, '-', '');
  original pg_roles := (select r from pg_roles r where oid = owner);
begin
  if original.rolname = 'pg_database_owner' then
    original := (select r from pg_roles r join pg_database on datdba = r.oid where datname = current_database());
  end if;
  execute format('create role %I', name);
  execute format('grant %s to %I with set false',
    case when original.rolsuper then 'pg_read_all_data, pg_write_all_data' else quote_ident(original.rolname) end, name);
  if original.rolsuper or original.rolbypassrls or exists (select from pg_class where relowner = owner and relrowsecurity and relforcerowsecurity) then
    execute format('alter role %I bypassrls', name);
  end if;
  return name;
end $$;

-- Those of `privileges` that `role` lacks, each as the middle of a GRANT. An element is `{ privilege, kind, name }`, with a quoted name.
-- Objects that do not exist are skipped.
create or replace function postgres_cluster.missing_privileges(role regrole, privileges jsonb) returns setof text
  language sql set search_path = pg_catalog, pg_temp as $$
  select case kind when 'role' then name else format('%s on %s %s', privilege, kind, name) end
    from jsonb_to_recordset(privileges) wanted(privilege text, kind text, name text)
   where not case kind
     when 'role' then pg_has_role(role, to_regrole(name), 'usage')
     when 'schema' then has_schema_privilege(role, to_regnamespace(name), privilege)
     when 'table' then has_table_privilege(role, to_regclass(name), privilege)
     when 'routine' then has_function_privilege(role, to_regprocedure(name), privilege)
     when 'tablespace' then (select has_tablespace_privilege(role, oid, privilege) from pg_tablespace where quote_ident(spcname) = name)
     when 'foreign server' then (select has_server_privilege(role, oid, privilege) from pg_foreign_server where quote_ident(srvname) = name) end
$$;

create or replace function postgres_cluster.grant_missing(delegate regrole, privileges jsonb) returns void
  language plpgsql set search_path = pg_catalog, pg_temp set event_triggers = off as $$
declare missing text;
begin
  for missing in select postgres_cluster.missing_privileges(delegate, privileges) loop
    execute format('grant %s to %s', missing, delegate);
  end loop;
end $$;

-- What reading and replacing a table's rows takes. Its owner may have revoked these from itself, or may not use the schema.
create or replace function postgres_cluster.row_privileges(target regclass) returns jsonb language sql set search_path = pg_catalog, pg_temp as $$
  select jsonb_agg(needed) from (
    select 'usage' as privilege, 'schema' as kind, relnamespace::regnamespace::text as name from pg_class where oid = target
    union all select unnest(array['select', 'insert', 'update', 'delete']), 'table', target::text) needed
$$;

-- The table's owner, or a new delegate if the owner cannot reach all rows or is a superuser. Under a caller's `enable_seqscan = off`,
-- PostgreSQL 17 would spend most of a second on JIT compilation here.
create or replace function postgres_cluster.role_for(target regclass, out role regrole, out is_delegate bool)
  language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
declare privileges jsonb := postgres_cluster.row_privileges(target);
begin
  select relowner, rolsuper or relrowsecurity and relforcerowsecurity and not rolbypassrls into strict role, is_delegate
    from pg_class c join pg_roles r on r.oid = relowner where c.oid = target;
  is_delegate := is_delegate or exists (select from postgres_cluster.missing_privileges(role, privileges));
  if not is_delegate then return; end if;
  role := postgres_cluster.create_delegate(role);
  perform postgres_cluster.grant_missing(role, privileges);
end $$;

-- Changes a table's rows with the rights of its owner.
create or replace function postgres_cluster.write_as_owner(target regclass, statements text[]) returns void
  language plpgsql set search_path = pg_catalog, pg_temp set event_triggers = off as $$
declare writer record := postgres_cluster.role_for(target);
begin
  perform postgres_cluster.run_as(writer.role, statements, '{"row_security": "off"}'::jsonb);
  if writer.is_delegate then execute format('drop owned by %1$s; drop role %1$s', writer.role); end if;
end $$;

-- Queries a table with the rights of its owner. `$1` in the query is `arguments`. Here a SECURITY DEFINER function suffices, because all
-- side effects are rolled back, together with that function and any delegate.
create or replace function postgres_cluster.read_as_owner(target regclass, query text, arguments text[], path text) returns setof json
  language plpgsql set search_path = pg_catalog, pg_temp set event_triggers = off set row_security = off as $$
declare
  reader text := 'postgres_cluster.read_' || pg_backend_pid();
  is_complete bool := false;
begin
  execute format($sql$
    create function %1$s(query text, arguments text[], path text) returns setof json
      language plpgsql security definer set search_path = pg_catalog, pg_temp as $read$
    declare each record;
    begin
      perform set_config('search_path', path, true);
      for each in execute query using arguments loop return next pg_catalog.to_json(each); end loop;
    end $read$;
    alter function %1$s(text, text[], text) owner to %2$s$sql$, reader, (postgres_cluster.role_for(target)).role);
  return query execute format('select * from %s($1, $2, $3)', reader) using query, arguments, path;
  is_complete := true;
  raise sqlstate 'READ0';
exception when sqlstate 'READ0' then
  if not is_complete then raise; end if;
end $$;
