create table customers (
  id int generated always as identity primary key,
  email text not null unique,
  name text,
  created_at timestamptz not null default now()
);
create table products (
  sku text primary key,
  title text not null,
  price numeric(10, 2) not null check (price >= 0),
  attributes jsonb not null default '{}'
);
create table stock (
  sku text primary key references products on update cascade,
  quantity int not null check (quantity >= 0)
);
insert into products select 'sku-' || g, 'Product ' || g, g / 10.0 from generate_series(1, 200) g;
insert into stock select sku, 1000000 from products;
