-- What a database that follows has to do, so that a statement has the same effect there.

-- As its client wrote it. To be asked once for each statement that has run.
create or replace function postgres_cluster.written_statement(tag text, context text) returns text language sql set search_path = pg_catalog, pg_temp as $$
  select postgres_cluster.running_statement(postgres_cluster.running_string(context), tag) where tag not in ('CREATE TABLE AS', 'SELECT INTO')
$$;

-- The same within a transaction, which a subscription's worker has, and without rows. `changed`: what it has made or altered.
create or replace function postgres_cluster.repeatable(tag text, statement text, changed oid[]) returns text
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if tag in ('CREATE TABLE AS', 'SELECT INTO') then
    statement := (select format('create %stable %s (%s)', (select 'unlogged ' from pg_class where oid = changed[1] and relpersistence = 'u'),
        changed[1]::regclass, string_agg(concat_ws(' ', quote_ident(attname),
        format_type(atttypid, atttypmod), 'collate ' || nullif(attcollation, typcollation)::regcollation), ', ' order by attnum))
      from pg_attribute join pg_type t on t.oid = atttypid where attrelid = changed[1] and attnum > 0);
  elsif tag = 'CREATE INDEX' then
    statement := (select case when indisvalid then replace(pg_get_indexdef(indexrelid), ' ON ONLY ', ' ON ') else pg_get_indexdef(indexrelid) end
                    from pg_index where indexrelid = any(changed) limit 1);
  elsif tag = 'ALTER TABLE' then
    statement := regexp_replace(statement, '\s(concurrently|finalize)\s*$', '', 'i');
  end if;
  if statement is null then
    raise exception 'it can''t be told apart from others that were sent with it';
  end if;
  return statement;
end $$;

-- Columns that this transaction has added, whose value in older rows was computed: it would be another one on each node.
create or replace function postgres_cluster.computed_values(target oid) returns table (relation text, name name, value text)
  language sql security definer set search_path = pg_catalog, pg_temp set timezone = 'UTC' set datestyle = 'ISO' set intervalstyle = 'postgres' as $$
  select attrelid::regclass::text, attname, attmissingval::text
    from pg_attribute a join pg_attrdef on adrelid = attrelid and adnum = attnum
   where (attrelid = target or attrelid in (select relid from pg_partition_tree(target)))
     and adbin::text !~ '^{CONST' and (attmissingval is not null or attgenerated = '')
     and age(a.xmin) <= age(pg_current_xact_id()::xid)
$$;

-- What rows have in a column that was added after them: PostgreSQL keeps it once for all of them.
create or replace function postgres_cluster.set_value(target text, name name, value text) returns void
  language sql security definer set search_path = pg_catalog, pg_temp set timezone = 'UTC' set datestyle = 'ISO' set intervalstyle = 'postgres' as $$
  update pg_attribute set attmissingval = array_in(value::cstring, case typtype when 'd' then typbasetype else t.oid end, -1)
    from pg_type t where t.oid = atttypid and attrelid = target::regclass and attname = name and atthasmissing
$$;
