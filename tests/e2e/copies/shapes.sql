-- Run by the owner of the database. Shapes that a drafted rule must fit. Every personal value has the word "zebra".
create table countries (code char(2) primary key, name varchar(15) not null);
insert into countries select chr(65 + n / 26) || chr(65 + n % 26), 'Zebraland ' || n from generate_series(0, 675) n;
create domain dial as text check (value ~ '^\+\d{6,13}$');
create type gender as enum ('f', 'm', 'x');
create table customers (
  customer_id varchar(5) primary key check (customer_id ~ '^[A-Z]\d{4}$'),
  national_id bigint not null unique,
  first_name varchar(10) not null check (length(first_name) > 2),
  phone dial not null,
  country char(2) not null references countries,
  city text,
  state text,
  channel text not null check (channel in ('email', 'letter')),
  origin varchar(10) not null check (origin in ('referral', 'advert')),
  age int not null check (age between 18 and 120),
  gender gender not null,
  smokes boolean not null,
  born_on date not null
);
insert into customers
  select 'C' || 1000 + n, 7000000000 + n, 'Zebra' || n, '+49' || 30000000 + n, 'DE', 'Zebra City', 'Zebra City', 'letter',
         case when n % 2 = 0 then 'referral' else 'advert' end, 30, 'x', true, '1980-01-01'
    from generate_series(1, 3000) n;
create table payments (id int, customer_id varchar(5) references customers, region text not null, payment_date date,
  primary key (id, region)) partition by list (region);
create table payments_north partition of payments for values in ('north', 'northeast');
create table payments_south partition of payments for values in ('south');
insert into payments select n / 2, 'C' || 1001 + n, case when n % 2 = 0 then 'north' else 'south' end, now() from generate_series(0, 99) n;
create table sessions (id uuid primary key, api_key uuid not null unique, otp int not null);
insert into sessions select gen_random_uuid(), gen_random_uuid(), 123456 from generate_series(1, 10);
create table migrations (id serial, customer_email text, imap_password text);
insert into migrations values (1, 'zebra@corp.test', 'zebra-password');
