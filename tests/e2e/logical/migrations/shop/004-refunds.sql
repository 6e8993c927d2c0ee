alter type order_status add value 'refunded';
create view open_orders as select * from orders where status = 'open';
create materialized view sales as select sku, sum(quantity) as sold from order_lines group by sku;
