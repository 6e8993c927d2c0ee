# Asynchronous replication to two standbys. Commits do not wait for a standby, so a failover may lose the last commits.
config:
  postgres-cluster:mode: async
  postgres-cluster:port: 5440 # always routes to the primary; 5441 routes to the standbys
  postgres-cluster:tuning: auto # derives PostgreSQL's settings from `resources`: 1GB for each node by default
  postgres-cluster:nodes:
    - name: pg-1
    - name: pg-2
    - name: pg-3
