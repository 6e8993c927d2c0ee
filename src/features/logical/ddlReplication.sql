-- DDL replication. Event triggers on the publisher capture each statement, from any client, and insert it into the DDL queue
-- (`statements`), which is replicated in order with row changes. OWNER is replaced by the database owner.

-- The tables to publish for `schemas` and `allTables`. They are added one by one, because `for tables in schema` cannot exclude any.
create or replace view postgres_cluster.tables_in_schemas as
  select publication, c.oid as relation
    from postgres_cluster.published_schemas s left join pg_namespace n on nspname = schema
    join pg_class c on schema is null or relnamespace = n.oid
   where relkind in ('r', 'p') and relpersistence = 'p' and c.oid >= 16384 and relnamespace::regnamespace::text !~ '^postgres_cluster(_upgrade)?$'
     and not exists (select from pg_depend where deptype = 'e' and (classid = 'pg_class'::regclass and objid = c.oid
                                                                 or classid = 'pg_namespace'::regclass and objid = relnamespace))
     and not (relispartition and exists (select from pg_partition_ancestors(c.oid) join pg_class a on a.oid = relid
                                          where a.oid <> c.oid and (schema is null or a.relnamespace = n.oid)));

-- Adds the unpublished tables of published schemas to their publications; with `recent`, only those that this transaction created, moved or
-- detached. Excludes tables that belong to an extension or are in an extension's schema: each node has its own rows in them.
create or replace function postgres_cluster.publish_tables(recent bool) returns table (publication name, target text, definition jsonb)
  language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
declare added record;
begin
  for added in
    select pubname, array_agg(relation::regclass::text) as tables, jsonb_build_object('columns', null, 'filter', null, 'operations',
             array_remove(array[case when pubinsert then 'insert' end, case when pubupdate then 'update' end,
               case when pubdelete then 'delete' end, case when pubtruncate then 'truncate' end], null)) as definition
      from pg_publication p join postgres_cluster.tables_in_schemas on publication = pubname join pg_class c on c.oid = relation
     where (not recent or age(c.xmin) <= age(pg_current_xact_id()::xid))
       and not exists (select from pg_publication_rel where prpubid = p.oid and prrelid = relation)
       and relation not in (select relation from postgres_cluster.unsent)
     group by p.oid
  loop
    execute format('alter publication %I add table only %s', added.pubname, array_to_string(added.tables, ', only '));
    return query select added.pubname, name, added.definition from unnest(added.tables) name;
  end loop;
end $$;

-- Queues a statement for the subscribers. The publisher does not run it again.
create or replace function postgres_cluster.send(sql text) returns void language sql set search_path = pg_catalog, pg_temp as $$
  insert into postgres_cluster.statements (sql, search_path, settings)
    select sql, coalesce(session->>'search_path', ''), session - 'search_path'
      from cast(coalesce(nullif(current_setting('postgres_cluster.sender', true), ''), '{}') as jsonb) session
$$;

-- Whether DDL in a schema stays local: temporary objects, our own, and those that an extension creates in its schema on every node.
create or replace function postgres_cluster.is_own(schema text) returns bool language sql stable set search_path = pg_catalog, pg_temp as $$
  select schema in ('pg_temp', 'postgres_cluster') or exists (select from pg_namespace join pg_depend on objid = pg_namespace.oid
    where nspname = schema and classid = 'pg_namespace'::regclass and deptype = 'e')
$$;

-- Replicates a DROP by listing the dropped objects. The original might also name objects that exist only on a subscriber.
create or replace function postgres_cluster.send_drop(tag text, context text) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  statement text := postgres_cluster.running_statement(postgres_cluster.running_string(context), tag);
  gone record;
  keeping text;
begin
  if tag = 'DROP SCHEMA' and statement ~* '\mcascade\M' then
    keeping := (select format('select postgres_cluster.keep_tables(%L, %L); ', array_agg(object_name) filter (where object_type = 'schema'),
                              coalesce(array_agg(object_identity) filter (where object_type = 'table'), '{}'))
                  from pg_event_trigger_dropped_objects());
  end if;
  for gone in
    select case tag when 'DROP OWNED' then 'DROP ' || object_type else tag end as command, string_agg(object_identity, ', ') as names
      from pg_event_trigger_dropped_objects()
     -- A column is reported as `original` if the same statement drops its type.
     where original and object_type !~ ' column$' and not is_temporary and not coalesce(postgres_cluster.is_own(schema_name), false)
     group by 1
  loop
    perform postgres_cluster.send(concat(keeping, gone.command, ' if exists ', gone.names, case when statement ~* '\mcascade\M' then ' cascade' end));
  end loop;
  if tag = 'DROP INDEX' then
    perform postgres_cluster.identify_rows(oid) from pg_class where relreplident = 'i' and pg_get_replica_identity_index(oid) is null;
  elsif exists (select from pg_event_trigger_dropped_objects() where object_type ~ ' column$' and not is_temporary) then
    perform postgres_cluster.identify_all_rows();
  end if;
end $$;

-- Subscribers run all DDL as the database owner. That gives nothing more to a role that can put its code into a replicated table anyway
-- (SECURITY.md), but any role can run some DDL, such as ALTER DEFAULT PRIVILEGES.
create or replace function postgres_cluster.may_send(author name) returns bool language sql set search_path = pg_catalog, pg_temp as $$
  select pg_has_role(author, 'OWNER'::regrole, 'usage') or has_database_privilege(author, current_database(), 'create')
      or exists (select from pg_namespace where nspname !~ '^pg_' and has_schema_privilege(author, oid, 'create'))
      or exists (select from pg_class where relpersistence <> 't' and pg_has_role(author, relowner, 'usage'))
$$;

create or replace function postgres_cluster.send_made(tag text, context text) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  author name := postgres_cluster.statement_author();
  statement text := postgres_cluster.written_statement(tag, context);
  changed oid[];
  roles text[];
begin
  select array_agg(objid order by objsubid) into changed from pg_event_trigger_ddl_commands() c
   where not in_extension and not coalesce(postgres_cluster.is_own(schema_name), false) and coalesce(object_identity, '') !~ '\mpg_temp\.'
     and not (classid = 'pg_trigger'::regclass and exists (select from pg_trigger t join pg_proc p on p.oid = tgfoid
                where t.oid = c.objid and postgres_cluster.is_own(pronamespace::regnamespace::text)));
  if changed is null or postgres_cluster.grants_on_temporary(tag, statement) then return; end if;
  if not postgres_cluster.may_send(author) or postgres_cluster.is_step(statement) then
    raise warning 'subscribers do not get this change, because % owns no table and may not create one', author;
    return;
  end if;
  if tag ~ 'TABLE|TYPE|DOMAIN|SELECT INTO' and pg_my_temp_schema() <> 0 and exists (
    select from pg_event_trigger_ddl_commands() c join pg_depend d using (classid, objid), pg_identify_object(refclassid, refobjid, 0) used
     where objid = any(changed) and used.schema = pg_my_temp_schema()::regnamespace::text)
  then
    raise feature_not_supported using message = 'the object depends on a temporary object';
  end if;
  if tag = 'CREATE EXTENSION' then
    statement := postgres_cluster.extension_statement(changed[1]);
    if statement is null then return; end if;
  end if;
  statement := postgres_cluster.repeatable(tag, statement, changed);
  roles := (select array_agg(rolname) from pg_roles where rolname not like 'pg\_%' and oid <> 'OWNER'::regrole and rolname <> session_user
                and strpos(lower(statement), lower(rolname)) > 0 and tag ~ 'GRANT|REVOKE|PRIVILEGES|POLICY|SCHEMA|OWNER');
  if roles is not null then perform postgres_cluster.send(format('select postgres_cluster.make_roles(%L)', roles)); end if;
  perform postgres_cluster.send(statement);
  -- On a subscriber the statement runs as the database owner, who may not give a schema to another role.
  if tag = 'CREATE SCHEMA' and statement ~* '\mauthorization\M' then
    perform postgres_cluster.send(format('create schema if not exists %s', object_identity))
      from pg_event_trigger_ddl_commands() where object_type = 'schema';
  end if;
  -- Partition bounds are evaluated once, and an expression such as `now()` would give a subscriber different ones.
  if tag ~ 'TABLE' and statement ~* '\mfor\s+values\M' then
    perform postgres_cluster.send(format('select postgres_cluster.set_bounds(%L, %L)', oid::regclass, pg_get_expr(relpartbound, oid)))
      from pg_class c where oid = any(array(select postgres_cluster.with_descendants(changed))) and relispartition
       and (oid = any(changed) or tag = 'ALTER TABLE') and age(c.xmin) <= age(pg_current_xact_id()::xid);
  end if;
  -- A subscriber checks every incoming value, including the old values of an updated row, which may violate a NOT VALID constraint.
  if tag = 'ALTER DOMAIN' then
    perform postgres_cluster.send(format('alter domain %s drop constraint if exists %I', contypid::regtype, conname))
      from pg_constraint where contypid = any(changed) and not convalidated;
  end if;
  if tag = 'ALTER TABLE' and statement ~* '\mprimary\s+key\M' and statement !~* '\mreplica\s+identity\M' then
    perform postgres_cluster.use_new_key(relation) from postgres_cluster.with_descendants(changed) relation;
  end if;
  if tag = 'ALTER TABLE' and postgres_cluster.may_vary(substring(statement from '(?i)\mtype\M.*?\musing\M(.*)$')) then
    perform set_config('postgres_cluster.rewritten', 'converted', true);
  end if;
  if tag ~ 'TABLE|SCHEMA|SELECT INTO' then perform postgres_cluster.send_tables(tag, changed); end if;
  -- A composite type, or the row type of a table or view, may be used by a column of any table.
  if exists (select from postgres_cluster.with_descendants(changed) relation join pg_type t on typrelid = relation
               join pg_depend on refclassid = 'pg_type'::regclass and refobjid in (t.oid, typarray) and deptype = 'n') then
    perform postgres_cluster.identify_all_rows();
  end if;
  if tag = 'ALTER TABLE' and statement ~* '\mattach\s+partition\M' then perform postgres_cluster.send_attached(changed); end if;
  if tag = 'ALTER TABLE' and statement ~* '\mset\s+logged\M' then perform postgres_cluster.send_logged(changed); end if;
end $$;

-- Whether an expression may evaluate differently on a subscriber. PostgreSQL does not store a USING clause, so its text is inspected.
create or replace function postgres_cluster.may_vary(expression text) returns bool
  language sql stable strict set search_path = pg_catalog, pg_temp as $$
  select expression ~* '\m(current_(date|time|user)|localtime)' or exists (
    select from regexp_matches(expression, '(\w+)"?\s*\(', 'g') called join pg_proc on proname in (called[1]::name, lower(called[1])::name)
     where provolatile <> 'i')
$$;

-- Adds partitions and inheritance children: ALTER TABLE changes them too, but event triggers do not report them.
create or replace function postgres_cluster.with_descendants(relations oid[]) returns setof oid
  language sql stable set search_path = pg_catalog, pg_temp rows 1 as $$
  with recursive tree(relation) as (select unnest(relations) union select inhrelid from tree join pg_inherits on inhparent = relation)
  table tree
$$;

-- Whether a table may have rows. Checks its size, which needs no privileges on it; so it is also true for recently deleted rows.
create or replace function postgres_cluster.has_rows(target regclass) returns bool language sql set search_path = pg_catalog, pg_temp as $$
  select coalesce(sum(pg_relation_size(relid)), 0) > 0 from (select target as relid union select relid from pg_partition_tree(target)) t
$$;

-- Rejects published columns of catalog types that can be output as text but accept no input.
create or replace function postgres_cluster.refuse_unreadable(target regclass) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare unreadable record;
begin
  select attname, atttypid::regtype as type into unreadable from pg_attribute
   where attrelid = target and attnum > 0 and atttypid = any('{pg_node_tree, pg_ndistinct, pg_dependencies, pg_mcv_list}'::regtype[])
     and exists (select from postgres_cluster.published where prrelid = target and coalesce(attnum = any(prattrs), true));
  if unreadable.attname is not null then
    raise feature_not_supported using message = format('column %I has the type %s, which accepts no input; cast it to text', unreadable.attname, unreadable.type);
  end if;
end $$;

create or replace function postgres_cluster.send_tables(tag text, changed oid[]) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  added record;
  target regclass;
  rewritten text := coalesce(current_setting('postgres_cluster.rewritten', true), '');
begin
  for added in select p.*, p.target::regclass::oid = any(changed) as is_new from postgres_cluster.publish_tables(true) p loop
    perform postgres_cluster.send(
      format('select postgres_cluster.follow(%L, %L, %L, %L)', added.publication, added.target, added.definition, added.is_new));
    -- Send the rows of a table from CREATE TABLE AS or from another schema. A detached partition's rows have been replicated already.
    if added.is_new and postgres_cluster.has_rows(added.target) then perform postgres_cluster.send_rows(added.target); end if;
  end loop;
  for target in select oid from pg_class where oid = any(array(select postgres_cluster.with_descendants(changed))) and relkind in ('r', 'p') loop
    perform postgres_cluster.refuse_unreadable(target), postgres_cluster.identify_rows(target);
    continue when tag <> 'ALTER TABLE' or (target <> all(changed) and (select relispartition from pg_class where oid = target));
    -- Replicated rows lack the columns that the column list omits.
    perform postgres_cluster.send(format('alter table %s alter column %I drop not null', target, attname)) from pg_attribute
      where attrelid = target and attnum > 0 and attnotnull and not (attisdropped or atthasdef) and attidentity = ''
        and exists (select from postgres_cluster.published where prrelid = target and attnum <> all(prattrs));
    perform postgres_cluster.send(format('select postgres_cluster.set_value(%L, %L, %L)', relation, name, value))
      from postgres_cluster.computed_values(target) where value is not null;
    continue when not (rewritten = 'converted' or rewritten = 'on' and exists (select from postgres_cluster.computed_values(target) where value is null));
    -- Resending deletes and inserts each row. If only one of the two is published, rows would be duplicated or lost.
    if exists (select from postgres_cluster.published where prrelid = target and pubinsert <> pubdelete) then
      raise warning 'subscribers compute their own values for the changed column of %, since not all changes of it are published', target;
    else
      perform postgres_cluster.send_rows(target);
    end if;
  end loop;
  perform set_config('postgres_cluster.rewritten', '', true);
  if exists (select from pg_class where oid = any(changed) and (relispartition or relkind = 'p')) then
    perform postgres_cluster.watch_partitions();
  end if;
end $$;

-- Sends the rows of a newly attached partition. PostgreSQL does not, unless the table was already published by itself.
create or replace function postgres_cluster.send_attached(changed oid[]) returns void language plpgsql
  set search_path = pg_catalog, pg_temp set session_replication_role = replica as $$
declare attached record;
begin
  for attached in
    select inhrelid::regclass as relation, bool_and(pubdelete) as replaceable
      from (select * from pg_inherits i where inhparent = any(changed) and age(i.xmin) <= age(pg_current_xact_id()::xid)
               and inhrelid in (select relation from pg_locks where pid = pg_backend_pid()) order by cmin::text::bigint desc limit 1) newest
     cross join pg_partition_ancestors(inhparent) join postgres_cluster.published on prrelid = relid
     where not exists (select from postgres_cluster.published where prrelid = inhrelid) and postgres_cluster.has_rows(inhrelid) group by 1
  loop
    if attached.replaceable then
      perform postgres_cluster.resend_rows(attached.relation, 'empty_partition');
    else
      raise warning 'subscribers do not get the rows that % has, since deletes are not published', attached.relation
        using hint = 'Attach a partition while it is empty, and fill it then.';
    end if;
  end loop;
end $$;

-- After SET LOGGED: sends the rows that a partition received while it was unlogged.
create or replace function postgres_cluster.send_logged(changed oid[]) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform postgres_cluster.resend_rows(relation, 'empty_partition') from (
    select relation from unnest(changed::regclass[]) relation, pg_partition_ancestors(relation) join postgres_cluster.published on prrelid = relid
     where relid <> relation group by 1 having bool_and(pubdelete)) partitions;
end $$;

create or replace function postgres_cluster.send_rows(target regclass) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if exists (select from postgres_cluster.published where prrelid = target) then perform postgres_cluster.resend_rows(target, 'forget_rows'); end if;
end $$;

-- Replicates a table's current rows by deleting and reinserting them, without firing triggers or foreign keys. `emptying`: the function
-- that empties the table on a subscriber.
create or replace function postgres_cluster.resend_rows(target regclass, emptying name) returns void language plpgsql
  set search_path = pg_catalog, pg_temp set session_replication_role = replica as $$
declare
  tree regclass[] := array(select target union select relid from pg_partition_tree(target));
  keyless regclass[];
  part regclass;
begin
  perform postgres_cluster.identify_rows(relation) from unnest(tree) relation;
  keyless := array(select oid from pg_class where oid = any(tree) and relreplident = 'd' and pg_get_replica_identity_index(oid) is null);
  -- Without a key, or with one that was just computed, subscribers would look for values that their rows do not have, so they empty the
  -- table first. In an empty table nothing is compared, so even rows without an equality operator can be deleted.
  if exists (select from unnest(tree) relation where pg_get_replica_identity_index(relation) is null)
     or exists (select from pg_attribute where attrelid = target and attname = any(postgres_cluster.key_columns(target))
                   and age(xmin) <= age(pg_current_xact_id()::xid)) then
    perform postgres_cluster.send(format('select postgres_cluster.%I(%L)', emptying, target));
  end if;
  foreach part in array keyless loop execute format('alter table only %s replica identity full', part); end loop;
  perform postgres_cluster.replace_rows(target);
  foreach part in array keyless loop execute format('alter table only %s replica identity default', part); end loop;
end $$;

-- A table reference for SQL that includes partitions, but not inheritance children.
create or replace function postgres_cluster.own_rows(target regclass) returns text
  language sql stable set search_path = pg_catalog, pg_temp as $$
  select concat(case when relkind <> 'p' then 'only ' end, target) from pg_class where oid = target
$$;

create or replace function postgres_cluster.replace_rows(target regclass) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare names text := (select string_agg(quote_ident(attname), ', ' order by attnum)
                         from pg_attribute where attrelid = target and attnum > 0 and not attisdropped and attgenerated = '');
begin
  -- The count makes all deletes precede the first insert. Without a key, a subscriber could otherwise delete a reinserted duplicate.
  perform postgres_cluster.write_as_owner(target, array[format(
    'with gone as (delete from %s returning %s) insert into %s %s select %s from gone where (select count(*) from gone) > 0',
    postgres_cluster.own_rows(target), coalesce(names, '1'), target, '(' || names || ') overriding system value', names)]);
end $$;

create or replace function postgres_cluster.note_rewrite() returns event_trigger
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if postgres_cluster.rewrite_computes() then perform set_config('postgres_cluster.rewritten', 'on', true); end if;
end $$;

-- The statement that creates an extension on subscribers. Null, with a warning, if only a superuser may create the extension.
create or replace function postgres_cluster.extension_statement(extension oid) returns text
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare found record;
begin
  select extname, nspname, exists (select from pg_available_extension_versions where name = extname and (trusted or not superuser)) as allowed into found
    from pg_extension e join pg_namespace n on n.oid = extnamespace where e.oid = extension;
  if found.allowed then return format('create extension if not exists %I schema %I cascade', found.extname, found.nspname); end if;
  raise warning 'subscribers do not get the extension %', found.extname
    using hint = postgres_cluster.declare_extension(found.extname);
  return null;
end $$;

create or replace function postgres_cluster.declare_extension(name text) returns text
  language sql set search_path = pg_catalog, pg_temp as $$
  select format('Declare it in the stack config, `databases: [{ name: %s, extensions: [%s] }]`, and run `up`: every node gets it.', current_database(), name)
$$;

create or replace function postgres_cluster.name_extensions() returns event_trigger language plpgsql
  set search_path = pg_catalog, pg_temp as $$
declare extension text;
begin
  for extension in
    select distinct name from pg_available_extension_versions
     where current_query() ~* ('\mextension\s+(if\s+not\s+exists\s+)?"?' || name || '\M') and superuser and not trusted
       and not (select rolsuper from pg_roles where rolname = session_user)
       and not exists (select from pg_extension where extname = name)
  loop
    raise warning 'only a superuser may create the extension %', extension using hint = postgres_cluster.declare_extension(extension);
  end loop;
end $$;

-- The event trigger that captures DDL. A change that cannot be replicated is rejected, because later rows might not fit the subscriber's
-- table and would stop all replication. Privileges and comments do not affect rows, and a new table can stay unpublished until the next
-- `up`, so these only get a warning.
create or replace function postgres_cluster.send_change() returns event_trigger
  language plpgsql security definer set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare context text;
begin
  if current_setting('postgres_cluster.running', true) is distinct from 'on' and not exists (select from postgres_cluster.origin)
     and tg_tag !~ '(PUBLICATION|SUBSCRIPTION|EVENT TRIGGER|USER MAPPING)$|^(REINDEX|REFRESH)' then
    perform set_config('postgres_cluster.running', 'on', true), set_config('postgres_cluster.sender', current_setting('postgres_cluster.session'), true);
    begin
      get diagnostics context = pg_context;
      if tg_event = 'ddl_command_end' and tg_tag !~ '^DROP' then
        perform postgres_cluster.send_made(tg_tag, context);
      elsif tg_event = 'sql_drop' and tg_tag ~ '^DROP' then
        perform postgres_cluster.send_drop(tg_tag, context);
      end if;
    exception when others then
      if tg_tag !~ '^(CREATE TABLE|SELECT INTO|GRANT|REVOKE|COMMENT)' or sqlstate = '0A000' -- feature_not_supported: `up` could not repair it either
         or tg_tag = 'CREATE TABLE' and exists (select from pg_event_trigger_ddl_commands() join pg_class on oid = objid where relispartition) then
        raise exception 'this change can''t be replicated to subscribers: %', sqlerrm using errcode = sqlstate,
          hint = 'Nothing was changed. If it was sent together with other statements, send it alone.';
      end if;
      insert into postgres_cluster.unsent select distinct objid from pg_event_trigger_ddl_commands()
       where object_type = 'table' and command_tag ~ '^(CREATE|SELECT)';
      raise warning 'subscribers do not get this change: %', sqlerrm
        using hint = 'Run `verify`, which reports what the subscribers lack and how to repair that.';
    end;
    perform set_config('postgres_cluster.running', '', true);
  end if;
end $$;
revoke execute on function postgres_cluster.send_change from public;

-- The subscriber's side. `is_step` in setup.sql lists those of these functions that need a superuser.

-- Creates missing roles without login or privileges, so that the schema can refer to them.
create or replace function postgres_cluster.make_roles(names text[]) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare name text;
begin
  foreach name in array names loop
    if to_regrole(quote_ident(name)) is null then execute format('create role %I', name); end if;
  end loop;
end $$;

create or replace function postgres_cluster.set_bounds(target regclass, bounds text) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare parent regclass := (select inhparent from pg_inherits join pg_class on oid = inhrelid where oid = target and pg_get_expr(relpartbound, oid) <> bounds);
begin
  if parent is not null then
    execute format('alter table %s detach partition %s; alter table %1$s attach partition %2$s %3$s', parent, target, bounds);
  end if;
end $$;

-- Subscribes to a table from this LSN on, without table synchronization. The table is new, or a detached partition whose rows are here.
create or replace function postgres_cluster.follow(publication name, target text, definition jsonb, is_new bool) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if is_new and postgres_cluster.has_rows(target) then
    raise warning '% has rows of its own', target; -- `up` reports this, with a remedy
    return;
  end if;
  insert into pg_subscription_rel (srsubid, srrelid, srsubstate)
    select s.oid, target::regclass, 'r'
      from pg_subscription s join pg_database d on d.oid = subdbid
     where datname = current_database() and publication = any(subpublications)
       and not exists (select from pg_subscription_rel where srsubid = s.oid and srrelid = target::regclass);
  insert into postgres_cluster.copies select srrelid, follow.definition from pg_subscription_rel where srrelid = target::regclass
    on conflict do nothing;
end $$;

create or replace function postgres_cluster.forget_rows(target text) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if exists (select from pg_subscription_rel where srrelid = target::regclass) then
    perform postgres_cluster.delete_from(postgres_cluster.own_rows(target));
  end if;
end $$;


drop event trigger if exists postgres_cluster_partitions;
-- Event triggers fire in the order of their names.
drop event trigger if exists postgres_cluster_change_author;
create event trigger postgres_cluster_change_author on ddl_command_end execute function postgres_cluster.note_session();
drop event trigger if exists postgres_cluster_drop_author;
create event trigger postgres_cluster_drop_author on sql_drop execute function postgres_cluster.note_session();
drop event trigger if exists postgres_cluster_changes;
create event trigger postgres_cluster_changes on ddl_command_end execute function postgres_cluster.send_change();
drop event trigger if exists postgres_cluster_drops;
create event trigger postgres_cluster_drops on sql_drop execute function postgres_cluster.send_change();
drop function if exists postgres_cluster.keep_own cascade;
drop event trigger if exists postgres_cluster_rewrites;
create event trigger postgres_cluster_rewrites on table_rewrite execute function postgres_cluster.note_rewrite();
drop event trigger if exists postgres_cluster_extensions;
create event trigger postgres_cluster_extensions on ddl_command_start when tag in ('CREATE EXTENSION')
  execute function postgres_cluster.name_extensions();
