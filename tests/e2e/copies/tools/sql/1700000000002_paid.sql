alter table orders add paid boolean;
