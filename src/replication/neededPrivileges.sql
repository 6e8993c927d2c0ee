-- The privileges that it takes to create and fill each role's objects again. An owner often lacks one: a superuser has created the object for
-- it, or the privilege was revoked later. Privileges that every role has by default are left out.
with owned as (
  select refobjid as owner, classid, objid from pg_shdepend
   where deptype = 'o' and classid in ('pg_class'::regclass, 'pg_type'::regclass, 'pg_proc'::regclass)
     and dbid = (select oid from pg_database where datname = current_database())
), parts as ( -- with defaults, constraints, indexes, triggers, rules and policies
  table owned
  union select owner, d.classid, d.objid from owned o join pg_depend d on (refclassid, refobjid) = (o.classid, o.objid) and deptype in ('a', 'i')
), used as (
  select distinct owner, refclassid::regclass as catalog, refobjid as id from parts join pg_depend using (classid, objid)
), needed(owner, privilege, kind, name) as (
  select owner, unnest(array['usage', 'create']), 'schema', id::regnamespace::text from used where catalog = 'pg_namespace'::regclass
  union select owner, 'usage', 'schema', schema from used, pg_identify_object(catalog, id, 0) where schema is not null
  -- An expression may name a function without any privilege on it, so this must not include one that has further rights.
  union select owner, 'execute', 'routine', id::regprocedure::text
    from used join pg_proc p on (p.tableoid, p.oid) = (catalog, id) join pg_language l on l.oid = prolang
   where proacl is not null and (prorettype = 'trigger'::regtype or lanpltrusted and not prosecdef)
  union select owner, 'usage', 'foreign server', quote_ident(srvname) from used join pg_foreign_server s on (s.tableoid, s.oid) = (catalog, id)
  union select relowner, 'create', 'tablespace', quote_ident(spcname) from pg_class join pg_tablespace t on t.oid = reltablespace and not relisshared
  union select relowner, privilege, 'table', oid::regclass::text from pg_class, unnest(array['insert', 'truncate', 'references', 'trigger']) privilege
   where relkind in ('r', 'p', 'v') and not has_table_privilege(relowner, oid, privilege)
  -- For COPY FREEZE, by a superuser's delegate.
  union select relowner, 'truncate', 'table', c.oid::regclass::text from pg_class c join pg_roles r on r.oid = relowner
   where rolsuper and relkind = 'r' and c.oid >= 16384 and relnamespace::regnamespace::text !~ '^postgres_cluster'
     and not exists (select from pg_depend where (classid, objid, deptype) = (c.tableoid, c.oid, 'e'))
  union select own.relowner, 'references', 'table', confrelid::regclass::text
    from pg_constraint join pg_class own on own.oid = conrelid join pg_class other on other.oid = confrelid where own.relowner <> other.relowner
  -- Attaching a table takes the ownership of both, as does a statement that recurses to partitions.
  union select member, 'usage', 'role', granted::regrole::text
    from pg_inherits join pg_class child on child.oid = inhrelid join pg_class parent on parent.oid = inhparent,
         lateral (values (child.relowner, parent.relowner), (parent.relowner, child.relowner)) pair(member, granted)
   where member <> granted
)
select rolname as owner, privilege, kind, name from needed join pg_roles on oid = owner
