create extension pg_trgm;
create index on products using gin (title gin_trgm_ops);
alter table products add column words tsvector generated always as (to_tsvector('english', title)) stored;
create index on products using gin (words);
