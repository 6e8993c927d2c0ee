-- The tables of a database that need a rule, as `Table` in catalog.ts. A partitioned table counts as one.
select case when nspname = 'public' then relname::text else nspname || '.' || relname end as name,
  c.oid::regclass::text as sql,
  quote_ident(relname) as alias, pg_get_userbyid(relowner) as owner,
  relkind = 'p' as "isPartitioned", relkind = 'm' as "isView", relpersistence = 'u' as "isUnlogged",
  to_json(array(
    select json_build_object(
      'name', attname, 'sql', quote_ident(attname), 'type', format_type(atttypid, -1), 'baseType', base.typname,
      'category', t.typcategory, 'isNotNull', attnotnull or t.typnotnull,
      'maxLength', case when base.typname in ('varchar', 'bpchar') then nullif(greatest(atttypmod, t.typtypmod), -1) - 4 end,
      'isGenerated', attgenerated <> '', 'isIdentity', attidentity <> '', 'default', pg_get_expr(adbin, adrelid),
      'typeName', format_type(base.oid, null),
      'checks', array(
        select pg_get_constraintdef(oid) from pg_constraint
         where contype = 'c' and (contypid = t.oid or conrelid = c.oid and conkey = array[attnum])))
      from pg_attribute
      join pg_type t on t.oid = atttypid
      join pg_type base on base.oid = coalesce(nullif(t.typbasetype, 0), t.oid)
      left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
     where attrelid = c.oid and attnum > 0 order by attnum)) as columns,
  to_json(array(
    select json_build_object('sql', oid::regclass::text, 'bytes', pg_relation_size(oid), 'totalBytes', pg_total_relation_size(oid),
      'owner', pg_get_userbyid(relowner),
      -- This evaluates the functions of the partition key.
      'bounds', case when relispartition then (select found->>'bounds'
        from pg_temp.read_as_owner(c.oid, format('select pg_get_partition_constraintdef(%s) as bounds', oid), null, '') found) end)
      from pg_class
     where relkind in ('r', 'm') and oid = any (c.oid || array(select relid::oid from pg_partition_tree(c.oid))))) as parts,
  array(
    select distinct attname::text from pg_partition_tree(c.oid)
      join pg_depend on (classid, objid, refobjid, deptype) = ('pg_class'::regclass, relid, relid, 'i')
      join pg_attribute on (attrelid, attnum) = (objid, objsubid)) as "partitionKey",
  array(
    select attname::text from pg_attribute join pg_index on indrelid = attrelid
     where attrelid = c.oid and indisunique and (attnum = any (indkey) or exists (
       select from pg_depend where (classid, objid, refobjid, refobjsubid) = ('pg_class'::regclass, indexrelid, c.oid, attnum)))) as "uniqueColumns",
  array(
    select conname::text from pg_constraint
     where conrelid = c.oid or contypid in (select atttypid from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped)
  ) as constraints,
  to_json(array(
    select json_build_object(
      'name', conname, 'parent', confrelid::regclass::text,
      'columns', array(
        select json_build_array(own.attname, other.attname) from unnest(conkey, confkey) pair(own_number, other_number)
          join pg_attribute own on (own.attrelid, own.attnum) = (conrelid, own_number)
          join pg_attribute other on (other.attrelid, other.attnum) = (confrelid, other_number)))
      from pg_constraint where conrelid = c.oid and contype = 'f' and convalidated and conparentid = 0)) as "foreignKeys"
from pg_class c join pg_namespace n on n.oid = relnamespace
where (relkind in ('r', 'p') or relkind = 'm' and relispopulated) and not relispartition
  and nspname !~ '^(pg_|information_schema$|postgres_cluster(_|$))'
  and not exists (select from pg_depend where (classid, objid, deptype) = ('pg_class'::regclass, c.oid, 'e'))
order by nspname <> 'public', 1
