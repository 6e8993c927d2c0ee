-- Applied: see shop.sql.
select 1 / 0;
