# Logical replication from a publisher to three subscribers. Each subscriber also accepts writes to its own data.
config:
  postgres-cluster:mode: logical
  postgres-cluster:port: 5446 # routes to the publisher, as does the read-only port 5447
  postgres-cluster:tuning: auto # derives PostgreSQL's settings from `resources`: 1GB for each node by default
  postgres-cluster:nodes:
    - name: pg-1
    - name: pg-2
      port: 5448
    - name: pg-3
      port: 5449
    - name: pg-4
      port: 5450
  postgres-cluster:publisher: pg-1
  postgres-cluster:schema: # applied once, in this order; add a new file for each later change
    - schema/001-users.sql
    - schema/002-orders.sql
  postgres-cluster:publications:
    - name: users_pub # pg-2 and pg-3 get the active users, without their password hashes
      tables:
        - name: public.users
          columns: [id, name, email, active]
          where: active
      subscribers: [pg-2, pg-3]
    - name: orders_pub # every subscriber gets all orders
      tables: [public.orders]
