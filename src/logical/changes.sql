-- How what is changed on the publisher, by whatever tool, reaches the subscribers: event triggers send each statement as a row of
-- `statements`, at its place among the changes of rows. OWNER stands for the role that owns the database.

-- `for tables in schema` could leave out none.
create or replace view postgres_cluster.tables_in_schemas as
  select publication, c.oid as relation
    from postgres_cluster.published_schemas s left join pg_namespace n on nspname = schema
    join pg_class c on schema is null or relnamespace = n.oid
   where relkind in ('r', 'p') and relpersistence = 'p' and c.oid >= 16384 and relnamespace::regnamespace::text !~ '^postgres_cluster(_upgrade)?$'
     and not exists (select from pg_depend where deptype = 'e' and (classid = 'pg_class'::regclass and objid = c.oid
                                                                 or classid = 'pg_namespace'::regclass and objid = relnamespace))
     and not (relispartition and exists (select from pg_partition_ancestors(c.oid) join pg_class a on a.oid = relid
                                          where a.oid <> c.oid and (schema is null or a.relnamespace = n.oid)));

-- Publishes the tables that a published schema has by now, or only those that this transaction has made, moved or detached. Left
-- out are those of extensions, which have their own rows everywhere, and what they make in a schema of theirs.
create or replace function postgres_cluster.publish_tables(recent bool) returns table (publication name, target text, definition jsonb)
  language plpgsql security definer set search_path = '' as $$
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

-- Whether a publication's `where` asks for a column that this index lacks. With `columns`, the whole row would not do either.
create or replace function postgres_cluster.filters_beyond(target regclass, identity regclass) returns bool language sql set search_path = '' as $$
  select exists (select from pg_publication_rel r join pg_publication p on p.oid = prpubid
                   join pg_depend on classid = r.tableoid and objid = r.oid join pg_attribute on attrelid = refobjid and attnum = refobjsubid
                  where (pubupdate or pubdelete) and prattrs is null and (prrelid = target or prrelid in (select relid from pg_partition_ancestors(target)))
                    and attname not in (select attname from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey[:indnkeyatts - 1])
                                         where indexrelid = identity))
$$;

-- An update or a delete is refused by the publisher if nothing identifies the row. Not every primary key does. As a whole, a row can be
-- found only if all of it can be compared.
create or replace function postgres_cluster.identify_rows(target regclass) returns void language plpgsql security definer
  set search_path = '' as $$
declare
  identity "char" := (select relreplident from pg_class where oid = target);
  unique_index name;
begin
  if identity in ('d', 'i') and pg_get_replica_identity_index(target) is null
     and exists (select from pg_publication_rel join pg_publication p on p.oid = prpubid
                  where (pubupdate or pubdelete) and (prrelid = target or prrelid in (select relid from pg_partition_ancestors(target)))) then
    if exists (select from pg_attribute where attrelid = target and attnum > 0 and not attisdropped and attgenerated = ''
                  and not postgres_cluster.can_be_compared(atttypid)) then
      unique_index := (select relname from pg_index i join pg_class on oid = indexrelid
         where indrelid = target and indisunique and indisvalid and indimmediate and indpred is null and indexprs is null
           and not exists (select from pg_attribute where attrelid = target and attnum = any(indkey) and not attnotnull) limit 1);
      if unique_index is not null then
        execute format('alter table only %s replica identity using index %I', target, unique_index);
        perform postgres_cluster.send(format('alter table only %s replica identity using index %I', target, unique_index));
        return;
      end if;
      raise warning 'the first update or delete in % stops the subscribers: it has no primary key, and a column that can''t be compared', target
        using hint = 'Add a primary key before.';
    end if;
    execute format('alter table only %s replica identity full', target);
  elsif identity in ('d', 'i') and postgres_cluster.filters_beyond(target, pg_get_replica_identity_index(target)) then
    execute format('alter table only %s replica identity full', target);
  elsif identity = 'f' and exists (select from pg_index i where indrelid = target and indisprimary and indimmediate
                                      and age(i.xmin) <= age(pg_current_xact_id()::xid) and not postgres_cluster.filters_beyond(target, indexrelid)) then
    execute format('alter table only %s replica identity default', target);
  end if;
end $$;

-- Subscribers find a row without a key with the operators that this function uses as well. It runs what a type's owner has put there.
create or replace function postgres_cluster.can_be_compared(type oid) returns bool language plpgsql security definer set search_path = '' as $$
begin
  execute (select format('select array_position(array[null::%s], null::%1$s)', format_type(case typcategory when 'A' then typelem else oid end, null))
             from pg_type where oid = type);
  return true;
exception when undefined_function then return false;
end $$;
alter function postgres_cluster.can_be_compared owner to subscriber;
revoke execute on function postgres_cluster.can_be_compared from public;

-- Inserted here, it is not run again.
create or replace function postgres_cluster.send(sql text) returns void language sql set search_path = '' as $$
  insert into postgres_cluster.statements (sql, search_path, settings)
    select sql, coalesce(session->>'search_path', ''), session - 'search_path'
      from cast(coalesce(nullif(current_setting('postgres_cluster.session', true), ''), '{}') as jsonb) session
$$;

-- Extensions make things for themselves in a schema of theirs, here and there.
create or replace function postgres_cluster.is_own(schema text) returns bool language sql stable set search_path = '' as $$
  select schema in ('pg_temp', 'postgres_cluster') or exists (select from pg_namespace join pg_depend on objid = pg_namespace.oid
    where nspname = schema and classid = 'pg_namespace'::regclass and deptype = 'e')
$$;

-- By their names: a subscriber may have its own of those that were not there.
create or replace function postgres_cluster.send_drop(tag text, context text) returns void language plpgsql set search_path = '' as $$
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
     where original and not is_temporary and not coalesce(postgres_cluster.is_own(schema_name), false)
     group by 1
  loop
    perform postgres_cluster.send(concat(keeping, gone.command, ' if exists ', gone.names, case when statement ~* '\mcascade\M' then ' cascade' end));
  end loop;
  if tag = 'DROP INDEX' then
    perform postgres_cluster.identify_rows(oid) from pg_class where relreplident = 'i' and pg_get_replica_identity_index(oid) is null;
  end if;
end $$;

create or replace function postgres_cluster.send_made(tag text, context text) returns void language plpgsql set search_path = '' as $$
declare
  statement text := postgres_cluster.written_statement(tag, context);
  changed oid[];
  roles text[];
begin
  select array_agg(objid order by objsubid) into changed from pg_event_trigger_ddl_commands() c
   where not in_extension and not coalesce(postgres_cluster.is_own(schema_name), false) and coalesce(object_identity, '') !~ '\mpg_temp\.'
     and not (classid = 'pg_trigger'::regclass and exists (select from pg_trigger t join pg_proc p on p.oid = tgfoid
                where t.oid = c.objid and postgres_cluster.is_own(pronamespace::regnamespace::text)));
  if changed is null or postgres_cluster.grants_on_temporary(tag, statement) then return; end if;
  if tag = 'CREATE EXTENSION' then
    statement := postgres_cluster.extension_statement(changed[1]);
    if statement is null then return; end if;
  end if;
  statement := postgres_cluster.repeatable(tag, statement, changed);
  roles := (select array_agg(rolname) from pg_roles where rolname not like 'pg\_%' and rolname <> current_user and rolname <> session_user
                and strpos(lower(statement), lower(rolname)) > 0 and tag ~ 'GRANT|REVOKE|PRIVILEGES|POLICY|SCHEMA|OWNER');
  if roles is not null then perform postgres_cluster.send(format('select postgres_cluster.make_roles(%L)', roles)); end if;
  perform postgres_cluster.send(statement);
  -- There, the owner may give it to nobody else.
  if tag = 'CREATE SCHEMA' and statement ~* '\mauthorization\M' then
    perform postgres_cluster.send(format('create schema if not exists %s', object_identity))
      from pg_event_trigger_ddl_commands() where object_type = 'schema';
  end if;
  if tag ~ 'TABLE|SCHEMA|SELECT INTO' then perform postgres_cluster.send_tables(tag, changed); end if;
  if tag = 'ALTER TABLE' and statement ~* '\mattach\s+partition\M' then perform postgres_cluster.send_attached(changed); end if;
end $$;

-- Whoever owns it. True also if they were deleted just now.
create or replace function postgres_cluster.has_rows(target regclass) returns bool language sql set search_path = '' as $$
  select coalesce(sum(pg_relation_size(relid)), 0) > 0 from (select target as relid union select relid from pg_partition_tree(target)) t
$$;

create or replace function postgres_cluster.send_tables(tag text, changed oid[]) returns void language plpgsql set search_path = '' as $$
declare
  added record;
  target regclass;
  computed record;
begin
  for added in select p.*, p.target::regclass::oid = any(changed) as is_new from postgres_cluster.publish_tables(true) p loop
    perform postgres_cluster.send(
      format('select postgres_cluster.follow(%L, %L, %L, %L)', added.publication, added.target, added.definition, added.is_new));
    -- Those of `create table as`, or of another schema. A partition that was detached has sent them.
    if added.is_new and postgres_cluster.has_rows(added.target) then perform postgres_cluster.send_rows(added.target); end if;
  end loop;
  for target in select oid from pg_class where oid = any(changed) and relkind in ('r', 'p') loop
    perform postgres_cluster.identify_rows(target);
    continue when tag <> 'ALTER TABLE';
    -- Rows arrive without what `columns` leaves out.
    perform postgres_cluster.send(format('alter table %s alter column %I drop not null', target, attname)) from pg_attribute
      where attrelid = target and attnum > 0 and attnotnull and not (attisdropped or atthasdef) and attidentity = ''
        and exists (select from pg_publication_rel where prrelid = target and attnum <> all(prattrs));
    for computed in select * from postgres_cluster.computed_values(target) loop
      if computed.value is not null then
        perform postgres_cluster.send(
          format('select postgres_cluster.set_value(%L, %L, %L)', computed.relation, computed.name, computed.value));
      elsif current_setting('postgres_cluster.rewritten', true) = 'on' then
        perform postgres_cluster.send_rows(target);
        exit;
      end if;
    end loop;
  end loop;
  perform set_config('postgres_cluster.rewritten', '', true);
  if exists (select from pg_class where oid = any(changed) and (relispartition or relkind = 'p')) then
    perform postgres_cluster.watch_partitions();
  end if;
end $$;

-- PostgreSQL sends none of the rows that a table has when it becomes a partition of a published one, unless it was published itself.
create or replace function postgres_cluster.send_attached(changed oid[]) returns void language plpgsql security definer
  set search_path = '' set session_replication_role = replica as $$
declare attached record;
begin
  for attached in
    select inhrelid::regclass as relation, bool_and(pubdelete) as replaceable
      from (select * from pg_inherits i where inhparent = any(changed) and age(i.xmin) <= age(pg_current_xact_id()::xid)
               and inhrelid in (select relation from pg_locks where pid = pg_backend_pid()) order by cmin::text::bigint desc limit 1) newest
     cross join pg_partition_ancestors(inhparent) join pg_publication_rel on prrelid = relid join pg_publication p on p.oid = prpubid
     where not exists (select from pg_publication_rel where prrelid = inhrelid) and postgres_cluster.has_rows(inhrelid) group by 1
  loop
    if attached.replaceable then
      perform postgres_cluster.identify_rows(relid) from pg_partition_tree(attached.relation) where isleaf;
      perform postgres_cluster.replace_rows(attached.relation);
    else
      raise warning 'subscribers do not get the rows that % has, since deletes are not published', attached.relation
        using hint = 'Attach a partition while it is empty, and fill it then.';
    end if;
  end loop;
end $$;

-- Sends rows as they are now, by deleting and inserting them. No trigger and no foreign key hears of it.
create or replace function postgres_cluster.send_rows(target regclass) returns void language plpgsql security definer
  set search_path = '' set session_replication_role = replica as $$
begin
  perform postgres_cluster.identify_rows(target);
  if not exists (select from pg_publication_rel where prrelid = target) then return; end if;
  -- Without a key, subscribers would look for rows with the same values, which theirs may not have yet.
  if exists (select from pg_class where oid = target and relreplident = 'f') then
    perform postgres_cluster.send(format('select postgres_cluster.forget_rows(%L)', target));
  end if;
  perform postgres_cluster.replace_rows(target);
end $$;
create or replace function postgres_cluster.replace_rows(target regclass) returns void language plpgsql security definer set search_path = '' as $$
begin
  -- Counted, so that all are gone before the first comes back: without a key, a subscriber would delete it in place of an equal one.
  execute (select format('with gone as (delete from %s returning %s) insert into %1$s (%2$s) overriding system value
                          select * from gone where (select count(*) from gone) > 0',
                         target, string_agg(quote_ident(attname), ', ' order by attnum))
             from pg_attribute where attrelid = target and attnum > 0 and not attisdropped and attgenerated = '');
end $$;
alter function postgres_cluster.replace_rows owner to subscriber;
revoke execute on function postgres_cluster.replace_rows from public;

create or replace function postgres_cluster.note_rewrite() returns event_trigger language plpgsql security definer set search_path = '' as $$
begin
  if postgres_cluster.rewrite_computes() then perform set_config('postgres_cluster.rewritten', 'on', true); end if;
end $$;

-- Whoever owns a database may create some. The others take a superuser, here and there.
create or replace function postgres_cluster.extension_statement(extension oid) returns text language plpgsql set search_path = '' as $$
declare found record;
begin
  select extname, nspname, exists (select from pg_available_extension_versions where name = extname and (trusted or not superuser)) as allowed into found
    from pg_extension e join pg_namespace n on n.oid = extnamespace where e.oid = extension;
  if found.allowed then return format('create extension if not exists %I schema %I cascade', found.extname, found.nspname); end if;
  raise warning 'subscribers do not get the extension %', found.extname
    using hint = postgres_cluster.declare_extension(found.extname);
  return null;
end $$;

create or replace function postgres_cluster.declare_extension(name text) returns text language sql set search_path = '' as $$
  select format('Declare it in the stack config, `databases: [{ name: %s, extensions: [%s] }]`, and run `up`: every node gets it.', current_database(), name)
$$;

create or replace function postgres_cluster.name_extensions() returns event_trigger language plpgsql security definer
  set search_path = '' as $$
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

-- A change is never refused because subscribers can't be told of it.
create or replace function postgres_cluster.send_change() returns event_trigger language plpgsql security definer as $$
declare
  -- What the meaning of a statement depends on. Nothing of it may change that of the statements here.
  session jsonb := (select pg_catalog.jsonb_object_agg(name, pg_catalog.current_setting(name))
    from pg_catalog.unnest(array['search_path', 'standard_conforming_strings', 'backslash_quote', 'datestyle', 'intervalstyle',
      'timezone', 'transform_null_equals', 'array_nulls', 'xmloption']) name);
  context text;
begin
  perform pg_catalog.set_config('search_path', '', true), pg_catalog.set_config('standard_conforming_strings', 'on', true);
  if current_setting('postgres_cluster.running', true) is distinct from 'on' and not exists (select from postgres_cluster.origin)
     and tg_tag !~ '(PUBLICATION|SUBSCRIPTION|EVENT TRIGGER|USER MAPPING)$|^(REINDEX|REFRESH)' then
    perform set_config('postgres_cluster.running', 'on', true), set_config('postgres_cluster.session', session::text, true);
    begin
      get diagnostics context = pg_context;
      if tg_event = 'ddl_command_end' and tg_tag !~ '^DROP' then
        perform postgres_cluster.send_made(tg_tag, context);
      elsif tg_event = 'sql_drop' and tg_tag ~ '^DROP' then
        perform postgres_cluster.send_drop(tg_tag, context);
      end if;
    exception when others then
      insert into postgres_cluster.unsent select distinct objid from pg_event_trigger_ddl_commands()
       where tg_event = 'ddl_command_end' and object_type = 'table' and command_tag <> 'ALTER TABLE';
      raise warning 'subscribers do not get this change: %', sqlerrm
        using hint = 'Run `verify`: it says what they lack, and how they get it.';
    end;
    perform set_config('postgres_cluster.running', '', true);
  end if;
  perform set_config(key, value, true) from jsonb_each_text(session) where key in ('search_path', 'standard_conforming_strings');
end $$;

-- What sends and runs statements belongs to the database's owner, so that it has no more rights than he. It would go with the rest.
create or replace function postgres_cluster.keep_own() returns event_trigger language plpgsql set search_path = '' as $$
begin
  if exists (select from pg_event_trigger_dropped_objects() where object_type = 'function' and schema_name = 'postgres_cluster'
                and address_names[2] in ('send_change', 'name_extensions', 'run_statement')) then
    raise dependent_objects_still_exist using message = 'this would also drop what brings schema changes to subscribers',
      hint = 'Leave out the schema postgres_cluster. To begin anew, drop your schemas: `drop schema public cascade; create schema public`. Then make the tables again, and run `up`.';
  end if;
end $$;

-- What subscribers do with it. The owner's statements call these functions, which do what only a superuser can.

-- Roles that a schema refers to, without any right of their own.
create or replace function postgres_cluster.make_roles(names text[]) returns void language plpgsql security definer set search_path = '' as $$
declare name text;
begin
  foreach name in array names loop
    if to_regrole(quote_ident(name)) is null then execute format('create role %I', name); end if;
  end loop;
end $$;

-- A table is published from here on: a new one, or a partition that was detached, whose rows are here.
create or replace function postgres_cluster.follow(publication name, target text, definition jsonb, is_new bool) returns void
  language plpgsql security definer set search_path = '' as $$
begin
  if is_new and postgres_cluster.has_rows(target) then
    raise warning '% has rows of its own', target; -- `up` says so, and what to do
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

create or replace function postgres_cluster.forget_rows(target text) returns void language plpgsql security definer set search_path = '' as $$
begin
  if exists (select from pg_subscription_rel where srrelid = target::regclass) then perform postgres_cluster.delete_from(target); end if;
end $$;

revoke execute on function postgres_cluster.publish_tables(bool), postgres_cluster.computed_values, postgres_cluster.identify_rows,
  postgres_cluster.send_rows, postgres_cluster.make_roles, postgres_cluster.follow, postgres_cluster.forget_rows,
  postgres_cluster.set_value, postgres_cluster.send_attached from public;
grant execute on function postgres_cluster.publish_tables(bool), postgres_cluster.computed_values, postgres_cluster.identify_rows,
  postgres_cluster.send_rows, postgres_cluster.make_roles, postgres_cluster.follow, postgres_cluster.forget_rows,
  postgres_cluster.set_value, postgres_cluster.send_attached to OWNER;

alter function postgres_cluster.send_change owner to OWNER;
alter function postgres_cluster.name_extensions owner to OWNER;
drop event trigger if exists postgres_cluster_partitions;
drop event trigger if exists postgres_cluster_changes;
create event trigger postgres_cluster_changes on ddl_command_end execute function postgres_cluster.send_change();
drop event trigger if exists postgres_cluster_drops;
create event trigger postgres_cluster_drops on sql_drop execute function postgres_cluster.send_change();
drop event trigger if exists postgres_cluster_keeps;
create event trigger postgres_cluster_keeps on sql_drop when tag in ('DROP OWNED', 'DROP FUNCTION', 'DROP ROUTINE')
  execute function postgres_cluster.keep_own();
drop event trigger if exists postgres_cluster_rewrites;
create event trigger postgres_cluster_rewrites on table_rewrite execute function postgres_cluster.note_rewrite();
drop event trigger if exists postgres_cluster_extensions;
create event trigger postgres_cluster_extensions on ddl_command_start when tag in ('CREATE EXTENSION')
  execute function postgres_cluster.name_extensions();
