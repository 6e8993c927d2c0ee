alter table tasks add column archived_at timestamptz;
create unique index one_title on tasks (tenant_id, title) where archived_at is null;
create policy support on tasks for select using (current_setting('app.support', true) = 'on');
