# Three machines: if one is lost, writes continue on the other two. docs/how-to/multiple-hosts.md lists what each host needs.
config:
  postgres-cluster:mode: quorum
  postgres-cluster:port: 5446 # on every host; always routes to the primary, and 5447 to the standbys
  postgres-cluster:hosts:
    - { name: a, address: 10.0.0.11, docker: "ssh://root@10.0.0.11" }
    - { name: b, address: 10.0.0.12, docker: "ssh://root@10.0.0.12" }
    - { name: c, address: 10.0.0.13, docker: "ssh://root@10.0.0.13" }
  postgres-cluster:tuning: auto # derives PostgreSQL's settings from `resources`: 1GB for each node by default
  postgres-cluster:nodes:
    - { name: pg-1, host: a }
    - { name: pg-2, host: b }
    - { name: pg-3, host: c }
