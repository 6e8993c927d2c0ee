-- Chooses the replica identity of published tables. Invariant: the publisher accepts an update or delete only if a subscriber can apply it.
-- Otherwise the table gets no replica identity, so that PostgreSQL rejects that one statement and replication continues. OWNER is replaced
-- by the database owner.

-- The tables of declared publications, recognized by `managedComment` (publications.ts). Users may have others, such as for Debezium.
create or replace view postgres_cluster.published as
  select prrelid, prattrs, pubinsert, pubupdate, pubdelete from pg_publication_rel join pg_publication p on p.oid = prpubid
   where p.oid in (select objoid from pg_description where classoid = 'pg_publication'::regclass and description = 'declared in the stack config');
grant select on postgres_cluster.published to OWNER;

-- Whether a row filter uses a column outside this index. Ignores tables with a column list, for which `full` would not work either.
create or replace function postgres_cluster.filters_beyond(target regclass, identity regclass) returns bool
  language sql set search_path = pg_catalog, pg_temp as $$
  select exists (select from pg_publication_rel r join pg_publication p on p.oid = prpubid
                   join pg_depend on classid = r.tableoid and objid = r.oid join pg_attribute on attrelid = refobjid and attnum = refobjsubid
                  where (pubupdate or pubdelete) and prattrs is null and (prrelid = target or prrelid in (select relid from pg_partition_ancestors(target)))
                    and attname not in (select attname from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey[:indnkeyatts - 1])
                                         where indexrelid = identity))
$$;

-- Whether a type has an equality operator. A subscriber looks up rows without a key by the operator that DISTINCT uses, also inside
-- domains, arrays and composite types. Only base types are tried, because planning a domain runs the functions in its checks.
create or replace function postgres_cluster.can_be_compared(type oid) returns bool
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare described pg_type := (select t from pg_type t where oid = type);
begin
  if described.typtype = 'd' then return postgres_cluster.can_be_compared(described.typbasetype); end if;
  if described.typinput = 'array_in'::regproc then return postgres_cluster.can_be_compared(described.typelem); end if;
  if described.typtype = 'c' then
    return true = all(array(select postgres_cluster.can_be_compared(atttypid) from pg_attribute
                             where attrelid = described.typrelid and attnum > 0 and not attisdropped));
  end if;
  if described.typtype = 'b' then execute format('select distinct null::%s where false', format_type(type, null)); end if;
  return true;
exception when undefined_function then return false;
end $$;

-- The index of the primary key. A deferrable key cannot be a replica identity, and is ignored.
create or replace function postgres_cluster.primary_key(target regclass) returns regclass
  language sql stable set search_path = pg_catalog, pg_temp as $$
  select indexrelid from pg_index where indrelid = target and indisprimary and indimmediate
$$;

create or replace function postgres_cluster.key_columns(target regclass) returns name[]
  language sql set search_path = pg_catalog, pg_temp as $$
  select array_agg(attname order by attname) from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey[:indnkeyatts - 1])
   where indexrelid = (select coalesce(pg_get_replica_identity_index(target), postgres_cluster.primary_key(target)))
$$;

-- Describes the column that keeps a subscriber from looking up a row by the index `key` or, if that is null, by all values. Null if none
-- does.
create or replace function postgres_cluster.lookup_obstacle(target regclass, key regclass) returns text
  language sql set search_path = pg_catalog, pg_temp as $$
  select case when key is null then format('it has no primary key, and its column %I of type %s has no equality operator', attname, format_type(atttypid, null))
              else format('its key includes the generated column %I, which is not replicated', attname) end
    from pg_attribute
   where attrelid = target and case when attnum < 0 or attisdropped then false
           when key is null then attgenerated = '' and not postgres_cluster.can_be_compared(atttypid)
           else attgenerated <> '' and attnum in (select unnest(indkey[:indnkeyatts - 1]) from pg_index where indexrelid = key) end
   order by attnum limit 1
$$;

-- Why updates and deletes of a published table fail. Null if they work.
create or replace function postgres_cluster.why_unidentified(target regclass) returns text
  language sql set search_path = pg_catalog, pg_temp as $$
  select coalesce(postgres_cluster.lookup_obstacle(oid, postgres_cluster.primary_key(oid)),
                  case when relreplident = 'n' and relkind = 'r' then 'its replica identity is `nothing`' end)
    from pg_class where oid = target and pg_get_replica_identity_index(oid) is null
$$;

create or replace function postgres_cluster.identify_rows(target regclass) returns void language plpgsql
  set search_path = pg_catalog, pg_temp as $$
declare
  present pg_class := (select c from pg_class c where oid = target);
  key regclass := pg_get_replica_identity_index(target);
  primary_key regclass := postgres_cluster.primary_key(target);
  root regclass;
  is_whole bool;
  needs_row bool;
  unique_index name;
  wanted text;
begin
  select prrelid, bool_and(prattrs is null) into root, is_whole from postgres_cluster.published
   where (pubupdate or pubdelete) and prrelid = any(array(select relid from pg_partition_ancestors(target)) || target)
   group by 1 order by prrelid = target limit 1;
  if root is null or present.relreplident = 'n' then return; end if;
  -- Changes of a partition are published as changes of its root. Unless both have the same key, a subscriber needs the whole old row.
  needs_row := root <> target and present.relkind = 'r' and is_whole
    and (postgres_cluster.key_columns(root) = postgres_cluster.key_columns(target)) is not true;
  if needs_row and (select relreplident <> 'f' from pg_class where oid = root) then
    execute format('alter table only %s replica identity full', root);
    perform postgres_cluster.identify_rows(relid) from pg_partition_tree(root) where isleaf;
    return;
  end if;
  if present.relkind = 'r' and coalesce(key, primary_key) is not null and postgres_cluster.lookup_obstacle(target, coalesce(key, primary_key)) is not null then
    wanted := 'nothing';
  elsif key is not null and not needs_row and not postgres_cluster.filters_beyond(target, key) then
    return;
  -- With `full`, a subscriber still uses its primary key. PostgreSQL checks the identity of partitions, never that of their parent.
  elsif primary_key is not null or present.relkind = 'p' or postgres_cluster.lookup_obstacle(target, null) is null then
    wanted := 'full';
  else
    unique_index := (select relname from pg_index i join pg_class on oid = indexrelid
       where indrelid = target and indisunique and indisvalid and indimmediate and indpred is null and indexprs is null and not needs_row
         and not exists (select from pg_attribute where attrelid = target and attnum = any(indkey) and (not attnotnull or attgenerated <> ''))
       order by indisreplident desc, relname limit 1);
    wanted := coalesce('using index ' || quote_ident(unique_index), 'default');
  end if;
  if present.relreplident <> left(wanted, 1) and (unique_index is null or key is null) then
    execute format('alter table only %s replica identity %s', target, wanted);
    if unique_index is not null then perform postgres_cluster.send(format('alter table only %s replica identity %s', target, wanted)); end if;
  end if;
  if wanted in ('nothing', 'default') and (select age(xmin) <= age(pg_current_xact_id()::xid) from pg_class where oid = target) then
    raise warning 'updates and deletes of % will fail: %', target, postgres_cluster.lookup_obstacle(target, coalesce(key, primary_key))
      using detail = 'Subscribers could not find the rows, not even with REPLICA IDENTITY FULL.',
            hint = 'Add a primary key without generated columns.';
  end if;
end $$;

-- Rechecks all tables, after DDL that can affect any of them: a changed type, or a cascading drop.
create or replace function postgres_cluster.identify_all_rows() returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform postgres_cluster.identify_rows(c.oid) from pg_class c
    where case when c.oid < 16384 or relkind not in ('r', 'p') or relpersistence <> 'p' then false
               else relispartition or pg_get_replica_identity_index(c.oid) is null
                 or exists (select from pg_attribute where attrelid = c.oid and attgenerated <> '') end;
end $$;

-- Makes a newly added primary key the replica identity, in place of `full` or `nothing`.
create or replace function postgres_cluster.use_new_key(target regclass) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if exists (select from pg_class c join pg_index i on indexrelid = postgres_cluster.primary_key(c.oid)
              where c.oid = target and relreplident in ('f', 'n') and age(i.xmin) <= age(pg_current_xact_id()::xid))
     and exists (select from postgres_cluster.published where prrelid in (target, pg_partition_root(target))) then
    execute format('alter table only %s replica identity default', target);
  end if;
end $$;

