# Synchronous replication with two nodes, and the arbiter that every cluster has. Either node may fail without losing an
# acknowledged row. While one is down, the other commits alone (`preferred`); with `required`, commits wait until it is back.
config:
  postgres-cluster:mode: quorum
  postgres-cluster:port: 5444 # always routes to the primary; 5445 routes to the standby
  postgres-cluster:tuning: auto # derives PostgreSQL's settings from `resources`: 1GB for each node by default
  postgres-cluster:nodes:
    - name: pg-1
    - name: pg-2
  postgres-cluster:synchronous:
    number: 1
    dataDurability: preferred
