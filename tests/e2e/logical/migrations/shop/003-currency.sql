alter table products add column currency char(3) not null default 'EUR';
update products set currency = 'USD' where price > 15;
alter table orders add constraint paid_has_customer check (status = 'open' or customer_id is not null) not valid;
alter table orders validate constraint paid_has_customer;
