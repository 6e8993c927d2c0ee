-- Run by the owner of the database.
create table customers (id int primary key, email text not null);
insert into customers select n, 'customer' || n || '@corp.test' from generate_series(1, 1000) n;
create table orders (
  id int primary key,
  customer_id int not null references customers on delete cascade,
  seller_id int,
  note varchar(100),
  total numeric
);
insert into orders select n, n % 1000 + 1, n % 1000 + 1, 'a note', n from generate_series(1, 1000000) n;
alter table orders add constraint has_total check (total is not null);
create table countries (code text);
insert into countries select n from generate_series(1, 50) n;
create table pgmigrations (id serial primary key, name varchar(255) not null, run_on timestamp not null);
insert into pgmigrations (name, run_on) values ('1700000000001_init', now());
