-- Another replica identity, while rows are written.
alter table tasks add column uid uuid;
update tasks set uid = md5(id::text)::uuid;
alter table tasks alter column uid set default gen_random_uuid(), alter column uid set not null;
alter table tasks drop constraint tasks_pkey;
alter table tasks add primary key (uid);
