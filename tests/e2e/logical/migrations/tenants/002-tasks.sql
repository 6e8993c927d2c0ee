create table tasks (
  id bigint generated always as identity primary key,
  tenant_id uuid,
  title text not null,
  payload bytea
);
alter table tasks enable row level security;
alter table tasks force row level security;
create policy own on tasks using (tenant_id is null or tenant_id = tenant());
