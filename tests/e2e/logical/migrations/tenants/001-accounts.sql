create function tenant() returns uuid stable language sql as $$ select nullif(current_setting('app.tenant', true), '')::uuid $$;
create table tenants (id uuid primary key default gen_random_uuid(), name text not null);
create table accounts (
  id bigint generated always as identity primary key,
  tenant_id uuid references tenants on delete cascade,
  email text not null
);
alter table accounts enable row level security;
alter table accounts force row level security;
create policy own on accounts using (tenant_id is null or tenant_id = tenant());
