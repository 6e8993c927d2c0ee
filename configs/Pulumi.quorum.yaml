# Synchronous replication: a commit waits until one of the two standbys has flushed it, so it survives the loss of any one node.
config:
  postgres-cluster:mode: quorum
  postgres-cluster:port: 5442 # always routes to the primary; 5443 routes to the standbys
  postgres-cluster:tuning: auto # derives PostgreSQL's settings from `resources`: 1GB for each node by default
  postgres-cluster:nodes:
    - name: pg-1
    - name: pg-2
    - name: pg-3
  postgres-cluster:synchronous:
    number: 1
    dataDurability: required
