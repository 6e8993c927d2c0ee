-- Replicates TRUNCATE of a single partition. PostgreSQL does not when the table is published via its root, and no event trigger fires, so
-- each partition gets a trigger.

-- Publisher: adds the trigger to partitions of published tables that lack it. It is marked as internal, so that schema diff tools do not
-- drop it and pg_dump omits it (the dump would load nowhere else). It is enabled again after `disable trigger all`.
create or replace function postgres_cluster.watch_partitions() returns void language plpgsql
  set search_path = pg_catalog, pg_temp set event_triggers = off as $$
declare target regclass;
begin
  for target in
    select c.oid from pg_class c
     where relispartition and relkind = 'r' and not exists (select from pg_trigger where tgrelid = c.oid and tgname = 'postgres_cluster_truncate')
       and exists (select from pg_partition_ancestors(c.oid) join pg_publication_rel on prrelid = relid join pg_publication p on p.oid = prpubid
                    where relid <> c.oid and pubtruncate and obj_description(p.oid, 'pg_publication') = 'declared in the stack config')
  loop
    execute format('create or replace trigger postgres_cluster_truncate after truncate on %s
                      execute function postgres_cluster.send_truncate()', target);
  end loop;
  update pg_trigger set tgisinternal = true where tgfoid = 'postgres_cluster.send_truncate'::regproc and not tgisinternal;
  for target in select tgrelid from pg_trigger where tgfoid = 'postgres_cluster.send_truncate'::regproc and tgenabled = 'D' loop
    execute format('alter table %s enable trigger postgres_cluster_truncate', target);
  end loop;
end $$;

create or replace function postgres_cluster.send_truncate() returns trigger
  language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare before text := coalesce(current_setting('postgres_cluster.running', true), '');
begin
  -- A subscriber that was seeded from a base backup has this trigger too.
  if exists (select from postgres_cluster.origin) then return null; end if;
  perform set_config('postgres_cluster.running', 'on', true);
  perform postgres_cluster.send(format('select postgres_cluster.empty_partition(%L)', tg_relid::regclass));
  perform set_config('postgres_cluster.running', before, true);
  return null;
end $$;
revoke execute on function postgres_cluster.send_truncate from public;

-- Subscriber: empties a partition. Skipped during table synchronization, when the table may already hold rows from after the TRUNCATE.
create or replace function postgres_cluster.empty_partition(target text) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if exists (select from pg_partition_ancestors(to_regclass(target)) join postgres_cluster.copies on relation = relid
               join pg_subscription_rel on srrelid = relid where srsubstate = 'r' and definition->'operations' ? 'truncate') then
    perform postgres_cluster.delete_from(target::regclass::text);
  end if;
end $$;
