create table hourly (sensor_id int, hour timestamptz, average double precision, primary key (sensor_id, hour));
insert into hourly select sensor_id, date_trunc('hour', at), avg(value) from readings where at < '2026-03-01' group by 1, 2;
create unlogged table import (line text);
