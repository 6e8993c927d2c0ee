drop view open_orders;
alter table order_lines alter column order_id type bigint;
alter table orders alter column id type bigint;
