insert into readings (sensor_id, at, value)
  select g % 50, '2026-01-01'::timestamptz + g * interval '30 minutes', g from generate_series(1, 2500) g;
alter table readings add column unit text not null default '°C';
create index on readings (at);
