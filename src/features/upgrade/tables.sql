-- The tables and publications of an upgrade, created once in each database. See changes.sql.

-- Always empty: its rows exist only in the WAL.
create table upgrade.statements (sql text not null, role name, settings jsonb);
alter table upgrade.statements replica identity full;
-- Schema changes that could not be captured on the source or replayed on the target.
create table upgrade.failures (id uuid primary key default gen_random_uuid(), at timestamptz default clock_timestamp(), what text);
-- Tables without a key, which have `replica identity full` while the upgrade lasts, and their previous replica identity.
create table upgrade.identified (relation regclass not null, former text not null);
alter table upgrade.identified replica identity full;
-- Hashes of the lines that pg_dump words differently for a fresh copy. The schema comparison ignores these lines.
create table upgrade.wordings (hash text primary key);

create publication postgres_cluster_upgrade for table upgrade.failures, upgrade.wordings;
create publication postgres_cluster_upgrade_statements for table upgrade.statements with (publish = 'insert');
