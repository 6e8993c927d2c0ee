create table sensors (id int primary key, place point, tags text[] not null default '{}');
insert into sensors select g, point(g, g), array['floor ' || g % 3] from generate_series(1, 50) g;
create table readings (
  sensor_id int not null,
  at timestamptz not null default now(),
  value double precision not null,
  serial bigint generated always as identity,
  primary key (sensor_id, at, serial)
) partition by range (at);
create table readings_default partition of readings default;
create table readings_2026_01 partition of readings for values from ('2026-01-01') to ('2026-02-01');
create table readings_2026_02 partition of readings for values from ('2026-02-01') to ('2026-03-01');
