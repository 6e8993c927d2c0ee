create schema billing;
create table billing.invoices (id int primary key, tenant_id uuid references tenants, total numeric not null);
alter table accounts rename column email to login;
