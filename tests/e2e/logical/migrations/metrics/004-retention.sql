alter table readings detach partition readings_2026_01;
drop table readings_2026_01;
create table readings_2025 partition of readings for values from ('2025-01-01') to ('2026-01-01')
  partition by hash (sensor_id);
create table readings_2025_0 partition of readings_2025 for values with (modulus 2, remainder 0);
create table readings_2025_1 partition of readings_2025 for values with (modulus 2, remainder 1);
