name: postgres-cluster
runtime:
  name: nodejs
  options:
    typescript: false
    packagemanager: npm
    nodeargs: --allow-natives-syntax --import=./src/toolchain/programStart.mjs
main: index.ts
stackConfigDir: configs
# Pulumi detects a deleted container, or a certificate that is about to expire, only in a refresh.
options:
  refresh: always
description: A replicated PostgreSQL cluster on Docker, which reports success only once replication is verified
# Generated from src/plan/stackFile/keys.ts by `npm run golden`. No key has a `type`, and each has an empty default, which means
# "not set". That leaves validation to the program: Pulumi would stop at the first invalid value, without naming it.
config:
  mode:
    description: "The replication mode. `async`: asynchronous streaming replication; commits do not wait for a standby. `quorum`: synchronous streaming replication; a commit is acknowledged once standbys have flushed it. `logical`: logical replication from a publisher to writable subscribers. You can switch between `async` and `quorum` at any time, without a restart. Required."
    default: ""
  nodes:
    description: The PostgreSQL instances, each in its own container. Mode async needs at least one; modes quorum and logical need at least two. Required.
    default: []
  hosts:
    description: "The Docker hosts of a multi-host cluster: three or more database hosts, or just one in a `site`. Not every host needs a node. See docs/how-to/multiple-hosts.md. Default: a single host, the current Docker Engine."
    default: []
  internalPorts:
    description: "The first of 20 consecutive ports that `hosts` use for traffic among themselves. Stacks that share hosts need separate ranges. Default: `7400`."
    default: ""
  dnsName:
    description: The DNS name that clients on other machines connect to. It is added to the cluster's certificate; you create the DNS record yourself. With `hosts`, the name must resolve to the addresses of all hosts, and is used in the connection strings.
    default: ""
  port:
    description: "The host port for reads and writes. It always routes to the current primary; in mode logical, to the publisher. Default: `5440`."
    default: ""
  readOnlyPort:
    description: "The host port for read-only connections. It routes to any healthy standby. Default: `port` + 1."
    default: ""
  publishAddress:
    description: "The host address on which `port` and `readOnlyPort` are published. `0.0.0.0` opens them to every network, and Docker bypasses host firewalls such as ufw. Default: `127.0.0.1`."
    default: ""
  database:
    description: "The name of the application's database, and of the role that owns it. Default: `app`."
    default: ""
  synchronous:
    description: Mode quorum only. Settings for synchronous replication.
    default: {}
  fastFailover:
    description: "Whether the standbys replace a frozen or partitioned primary before its lease expires, which takes 3 to 5 s. With `false`, they wait for the lease, as in unpatched Patroni, which takes about 25 s. That also applies to the loss of the primary's host. With either value, a primary that crashes or is stopped is replaced at once, and commits are equally durable. Fast failover needs synchronous standbys, as in mode quorum or of a publisher; mode async always waits for the lease. Default: `true`."
    default: ""
  parameters:
    description: "PostgreSQL configuration parameters for all nodes, with the names, values and units of postgresql.conf. Default: PostgreSQL's defaults, except for a few that the cluster overrides."
    default: {}
  resources:
    description: The resource limits of each node's container.
    default: {}
  storage:
    description: Where the nodes keep their data.
    default: {}
  tuning:
    description: "`auto` derives PostgreSQL's memory, WAL, autovacuum, parallelism and planner parameters, and `shmSize`, from each node's `resources`. It also enables `pg_stat_statements` and the logging of slow statements. `parameters` take precedence. See docs/how-to/tuning.md. Default: `none`."
    default: ""
  restart:
    description: "Docker's restart policy for all containers of the cluster. Default: `unless-stopped`."
    default: ""
  rotation:
    description: Generation counters for rotating secrets. When a counter is incremented, the next `up` creates new secrets of that kind. The `rotate` command does both.
    default: {}
  certificates:
    description: The validity periods of the TLS certificates.
    default: {}
  baseBackup:
    description: Settings for the base backup that clones a node.
    default: {}
  subnet:
    description: "The subnet of the cluster's Docker network. Set it if Docker's choice conflicts with a VPN, or if Docker's address pools are exhausted. Default: a free subnet, chosen automatically."
    default: ""
  postgres:
    description: "The major version of PostgreSQL. To change it on an existing cluster, use the `upgrade` command. Default: `17`."
    default: ""
  updated:
    description: The date of the image's last package update. Changing it rebuilds the image and replaces the containers in a rolling update.
    default: ""
  publisher:
    description: Mode logical only. The node whose tables are published. Required.
    default: ""
  schema:
    description: "Mode logical only. SQL files, applied once on every node, in this order. Default: `[]`."
    default: []
  publications:
    description: Mode logical only. What is replicated, and to which nodes; see docs/how-to/logical-replication.md.
    default: []
  databases:
    description: "Additional databases. Each gets an owner role of the same name and its own connection string. An entry with the name of `database` declares the extensions of that database. Deleting an entry does not drop its database: use `remove`."
    default: []
  roles:
    description: "Login roles in addition to the database owners. Each gets its own connection string. Deleting an entry does not drop its role: use `remove`."
    default: []
  slots:
    description: "Logical replication slots for change data capture (CDC) clients such as Debezium. They are synchronized to the standbys, so they survive a failover. Deleting an entry does not drop its slot: use `remove`."
    default: []
  pooling:
    description: Connection pooling with PgBouncer, on a separate port. During a switchover or a restart, its clients wait instead of being disconnected. See docs/how-to/connection-pooling.md.
    default: {}
  allow:
    description: "The addresses from which clients may connect, on all client ports. The Docker hosts and the cluster's network are always allowed. See docs/how-to/network-access.md. Default: every address that reaches `publishAddress`; an empty list counts as not set."
    default: ""
  maxLag:
    description: "A standby whose replay is further behind the primary than this is taken out of the read-only ports until it has caught up. Its open sessions are closed after another 10 s. Default: no limit."
    default: ""
  siteFencingSeconds:
    description: "With two sites: the primary site stops writes when it has not reached the other site for this long, and `failover` waits as long. See docs/how-to/disaster-recovery.md#a-site-that-is-cut-off. Default: no fencing: a broken link never stops writes."
    default: ""
  serverCertificate:
    description: A certificate of your own, such as one from Let's Encrypt, for the clients that connect by its name. A renewal needs no `up`. See docs/how-to/own-certificate.md.
    default: {}
  backups:
    description: "Backups and WAL archiving with pgBackRest, for point-in-time recovery: repository, schedule and retention. See docs/how-to/backups.md."
    default: {}
  backupPassphrase:
    description: "Passphrase that encrypts the backups and the WAL archive. Keep a copy elsewhere: a restore needs it. Default: no encryption."
    default: ""
  s3SecretKey:
    description: Secret access key that belongs to `backups.s3.accessKey`. Required with `backups.s3`.
    default: ""
  secondS3SecretKey:
    description: The same for `backups.second.s3`.
    default: ""
  copies:
    description: Masked copies of a database, for pull requests and laptops. They run on the host of the backups. See docs/how-to/copies.md.
    default: {}
  monitoring:
    description: Exposes the cluster's metrics to Prometheus. `status` and `open` work without it. See docs/how-to/monitoring.md.
    default: {}
  notify:
    description: Sends a notification to a webhook when the cluster becomes degraded or goes down, and when it is healthy again. See docs/how-to/monitoring.md.
    default: {}
  notifyUrl:
    description: URL of the webhook, stored as a secret. Use it instead of `notify.url`.
    default: ""
  logging:
    description: Where Docker sends the logs of all containers. See docs/how-to/monitoring.md#ship-the-logs.
    default: {}
