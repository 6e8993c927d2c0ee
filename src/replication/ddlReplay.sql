-- Helpers for DDL replication: they make a statement have the same effect on a subscriber as it had on the publisher.

-- The running statement as the client wrote it. Call exactly once per executed statement: each call advances the position in the string.
create or replace function postgres_cluster.written_statement(tag text, context text) returns text language sql set search_path = pg_catalog, pg_temp as $$
  select postgres_cluster.running_statement(postgres_cluster.running_string(context), tag) where tag not in ('CREATE TABLE AS', 'SELECT INTO')
$$;

-- For each name in the comma-separated list that the pattern's first group captures: whether it is a temporary table of this session.
create or replace function postgres_cluster.temporary(statement text, pattern text) returns setof bool
  language sql set search_path = pg_catalog, pg_temp as $$
  select exists (select from pg_class where relnamespace = pg_my_temp_schema() and relname = part[cardinality(part)]
                    and (cardinality(part) = 1 or part[1] ~ '^pg_temp(_\d+)?$'))
    from (select '(?:(?:"(?:[^"]|"")+"|[^\W\d][\w$]*)\.)?(?:"(?:[^"]|"")+"|[^\W\d][\w$]*)') each(name),
         regexp_matches(statement, replace(pattern, 'NAME', name), 'gi') names, regexp_matches(names[1], name, 'g') one, parse_ident(one[1]) part
$$;

-- Whether a GRANT or REVOKE is on temporary tables. Event triggers do not get its objects, and on a subscriber the same name may belong to
-- a permanent table.
create or replace function postgres_cluster.grants_on_temporary(tag text, statement text) returns bool
  language plpgsql set search_path = pg_catalog, pg_temp as $$
declare found bool[] := array(select postgres_cluster.temporary(statement, '\mon\s+(?:table\s+|sequence\s+)?(NAME(?:\s*,\s*NAME)*)\s+(?:to|from)\M')
                               where tag in ('GRANT', 'REVOKE'));
begin
  if found @> '{true, false}' then raise exception 'the statement names both temporary and permanent tables'; end if;
  return true = any(found);
end $$;

-- Rewrites a statement so that it can run inside the apply worker's transaction, and creates no rows. `changed`: the objects that it
-- created or altered.
create or replace function postgres_cluster.repeatable(tag text, statement text, changed oid[]) returns text
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if tag in ('CREATE TABLE AS', 'SELECT INTO') then
    statement := (select format('create %stable %s (%s)', (select 'unlogged ' from pg_class where oid = changed[1] and relpersistence = 'u'),
        changed[1]::regclass, string_agg(concat_ws(' ', quote_ident(attname),
        format_type(atttypid, atttypmod), 'collate ' || nullif(attcollation, typcollation)::regcollation), ', ' order by attnum))
      from pg_attribute join pg_type t on t.oid = atttypid where attrelid = changed[1] and attnum > 0);
  elsif tag = 'CREATE TABLE' and changed is not null and true in (select postgres_cluster.temporary(statement, '[(,]\s*like\s+(NAME)')) then
    raise exception 'the table is created LIKE a temporary table';
  elsif tag = 'CREATE INDEX' then
    statement := (select case when indisvalid then replace(pg_get_indexdef(indexrelid), ' ON ONLY ', ' ON ') else pg_get_indexdef(indexrelid) end
                    from pg_index where indexrelid = any(changed) limit 1);
  elsif tag = 'ALTER TABLE' then
    statement := regexp_replace(statement, '\s(concurrently|finalize)\s*$', '', 'i');
  elsif tag = 'REFRESH MATERIALIZED VIEW' then
    statement := regexp_replace(statement, '\mview\s+concurrently\M', 'view', 'i');
  end if;
  if statement is null then
    raise exception 'the statement can''t be separated from the others in its query string';
  end if;
  return statement;
end $$;

-- Columns added by this transaction whose value for existing rows was computed, and so would differ from node to node.
create or replace function postgres_cluster.computed_values(target oid) returns table (relation text, name name, value text)
  language sql set search_path = pg_catalog, pg_temp set timezone = 'UTC' set datestyle = 'ISO' set intervalstyle = 'postgres' as $$
  select attrelid::regclass::text, attname, attmissingval::text
    from pg_attribute a join pg_type t on t.oid = atttypid left join pg_attrdef on adrelid = attrelid and adnum = attnum
   where (attrelid = target or attrelid in (select relid from pg_partition_tree(target)))
     and (coalesce(adbin, typdefaultbin)::text !~ '^{CONST' or attidentity <> '') and (attmissingval is not null or attgenerated = '')
     and age(a.xmin) <= age(pg_current_xact_id()::xid)
$$;

-- For a table_rewrite event: whether the rewrite stores values that another node would compute differently.
create or replace function postgres_cluster.rewrite_computes() returns bool language sql set search_path = pg_catalog, pg_temp as $$
  -- Reason 2: a new column's default is computed for each row. Any other rewrite stores the values of `attmissingval` in the rows.
  select pg_event_trigger_table_rewrite_reason() & 2 > 0
      or exists (select from postgres_cluster.computed_values(pg_event_trigger_table_rewrite_oid()) where value is not null)
$$;

-- Sets the value that existing rows have in a newly added column. PostgreSQL stores it once for all rows, in `attmissingval`.
create or replace function postgres_cluster.set_value(target text, name name, value text) returns void
  language plpgsql set search_path = pg_catalog, pg_temp set event_triggers = off
  set timezone = 'UTC' set datestyle = 'ISO' set intervalstyle = 'postgres' as $$
declare
  parsed text := 'postgres_cluster.value_' || pg_backend_pid();
  base pg_type := (select b from pg_attribute join pg_type t on t.oid = atttypid join pg_type b on b.oid = coalesce(nullif(t.typbasetype, 0), t.oid)
                    where attrelid = target::regclass and attname = name and atthasmissing);
begin
  if base.oid < 16384 or base.typtype = 'e' then
    update pg_attribute set attmissingval = array_in(value::cstring, base.oid, -1) where attrelid = target::regclass and attname = name;
  elsif base.oid is not null then
    -- Parsing the value runs the checks of any domain within its type. So the type's owner parses it, as the default of another column.
    execute format('create table %1$s (); alter table %1$s owner to %2$s', parsed, base.typowner::regrole);
    perform postgres_cluster.run_as(base.typowner,
      array[format('alter table %s add value %s default %L', parsed, base.oid::regtype, (value::text[])[1])]);
    update pg_attribute a set attmissingval = p.attmissingval from pg_attribute p
     where a.attrelid = target::regclass and a.attname = name and p.attrelid = parsed::regclass and p.atttypid = base.oid and p.atthasmissing;
    execute format('drop table %s', parsed);
  end if;
end $$;
