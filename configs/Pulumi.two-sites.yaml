# Two machines in different data centres. One site is primary, and the other replicates asynchronously: docs/how-to/disaster-recovery.md
config:
  postgres-cluster:mode: quorum # a commit waits for the other node of the primary's own site
  postgres-cluster:synchronous: { dataDurability: preferred } # writes continue while that node is down
  postgres-cluster:port: 5450 # on both hosts; always routes to the primary, and 5451 to the nearest standbys
  postgres-cluster:pooling: { port: 5452 } # its clients see no error in a switchover
  postgres-cluster:hosts:
    - { name: a, address: 10.0.0.11, docker: "ssh://root@10.0.0.11", site: east }
    - { name: b, address: 10.1.0.11, docker: "ssh://root@10.1.0.11", site: west }
  postgres-cluster:internalPorts: 7420
  postgres-cluster:tuning: auto
  postgres-cluster:nodes:
    - { name: pg-1, host: a }
    - { name: pg-2, host: a }
    - { name: pg-3, host: b }
    - { name: pg-4, host: b }
