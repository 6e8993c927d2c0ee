-- Who may queue a statement, for mode logical and for an upgrade. A queued statement runs through `run_as` in asOwner.sql.

-- A trigger that admits only superusers, and roles that have the privileges of the role in its argument. Table privileges would not do,
-- because pg_write_all_data has them all. Nor would a test of membership: each declared role is a member of its databases' owners.
create or replace function postgres_cluster.refuse_others() returns trigger language plpgsql set search_path = pg_catalog, pg_temp as $$
declare admitted name := coalesce(tg_argv[0], 'postgres');
begin
  if not pg_has_role(admitted, 'usage') then
    raise insufficient_privilege using message = format('only the role %I may change %s', admitted, tg_relid::regclass);
  end if;
  return null;
end $$;

-- Closes all tables of this schema with that trigger. `sender` may insert into the queue.
create or replace function postgres_cluster.guard_tables(sender name) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  queue regclass := 'postgres_cluster.statements';
  target regclass;
begin
  for target in select oid from pg_class where relkind = 'r' and relnamespace = (select relnamespace from pg_class where oid = queue) loop
    execute format('create or replace trigger others before insert on %1$s execute function postgres_cluster.refuse_others(%2$L);
                    create or replace trigger changes before update or delete on %1$s execute function postgres_cluster.refuse_others();
                    alter table %1$s enable always trigger others, enable always trigger changes',
      target, case target when queue then sender else 'postgres' end);
  end loop;
end $$;

-- Records the role of a statement, and the settings that affect its meaning, for the event trigger that fires next and runs as another role.
-- This function runs under the client's search_path, so every name is qualified.
create or replace function postgres_cluster.note_session() returns event_trigger language plpgsql as $$
begin
  perform pg_catalog.set_config('postgres_cluster.role', current_user, true), pg_catalog.set_config('postgres_cluster.session',
    (select pg_catalog.jsonb_object_agg(name, pg_catalog.current_setting(name))::pg_catalog.text
       from pg_catalog.unnest(array['search_path', 'standard_conforming_strings', 'backslash_quote', 'datestyle', 'intervalstyle',
         'timezone', 'transform_null_equals', 'array_nulls', 'xmloption', 'default_table_access_method']) name), true);
end $$;

-- The role of the running statement. A client can forge the cached query string (currentStatement.sql), so that cache is discarded if the
-- statement has rights that the client lacks, as in a SECURITY DEFINER function.
create or replace function postgres_cluster.statement_author() returns name language plpgsql set search_path = pg_catalog, pg_temp as $$
declare author name := current_setting('postgres_cluster.role');
begin
  if not pg_has_role(session_user, author, 'set') then perform set_config('postgres_cluster.string', '', true); end if;
  return author;
end $$;
