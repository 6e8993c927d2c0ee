name: postgres-cluster
runtime:
  name: nodejs
  options:
    typescript: false
    packagemanager: npm
    nodeargs: --allow-natives-syntax --import=./src/toolchain/programStart.mjs
main: index.ts
stackConfigDir: configs
# A container that is gone, or a certificate that is about to end, shows only when Pulumi looks.
options:
  refresh: always
description: A replicated PostgreSQL cluster on Docker, which reports success only once replication is proven
# Made from model/read/keys.ts by `npm run golden`. Neither `type` nor a missing default is used: Pulumi would stop at the
# first value of another type, without saying which. An empty default counts as none.
config:
  mode:
    description: "`async`: no commit waits for a standby. `quorum`: a commit is acknowledged once standbys have flushed it. `logical`: subscribers, writable themselves, apply what a publisher publishes. `async` and `quorum` can be exchanged at any time, without a restart. Required."
    default: ""
  nodes:
    description: The PostgreSQL instances. At least one, two in modes quorum and logical. Required.
    default: []
  hosts:
    description: "The Docker hosts that the cluster spans: three or more, of which some may be without a node; see [hosts.md](hosts.md). Default: all of it is on the Engine in use."
    default: []
  internalPorts:
    description: "The first of 20 ports that `hosts` use among themselves; another one for each stack on the same hosts. Default: `7400`."
    default: ""
  dnsName:
    description: The name by which clients on other machines come; the certificate gets it. It is yours to make. With `hosts`, it has the addresses of all, and stands in the connection strings.
    default: ""
  port:
    description: "Port on the host that always leads to the primary, in mode logical to the publisher. Default: `5440`."
    default: ""
  readOnlyPort:
    description: "Port on the host that leads to any healthy standby. Default: `port` + 1."
    default: ""
  publishAddress:
    description: "The host's address for both ports. `0.0.0.0` opens them to every network, past host firewalls such as ufw. Default: `127.0.0.1`."
    default: ""
  database:
    description: "Name of the application's database, and of the role that owns it. Default: `app`."
    default: ""
  synchronous:
    description: Mode quorum only. For how many standbys a commit waits.
    default: {}
  parameters:
    description: "PostgreSQL's parameters for every node, with PostgreSQL's names, values and units. Default: PostgreSQL's, see below."
    default: {}
  resources:
    description: Limits of each node's container.
    default: {}
  restart:
    description: "When Docker starts a container again. Default: `unless-stopped`."
    default: ""
  rotation:
    description: "How many times each kind of secret was created: raised by one, the next `up` creates new ones. `rotate` does that."
    default: {}
  certificates:
    description: For how many days certificates are valid.
    default: {}
  baseBackup:
    description: How nodes are copied.
    default: {}
  subnet:
    description: "Subnet of the containers' network: for a host beside a VPN, or where Docker has no free network. Default: a free one."
    default: ""
  postgres:
    description: "PostgreSQL's major version. Default: `17`."
    default: ""
  updated:
    description: Since when the image has its packages.
    default: ""
  publisher:
    description: Mode logical only. The node whose tables are published. Required.
    default: ""
  schema:
    description: "Mode logical only. SQL files, applied once on every node, in this order. Default: `[]`."
    default: []
  publications:
    description: Mode logical only. What is replicated, and to which nodes; see [logical.md](logical.md).
    default: []
  databases:
    description: Databases besides `database`, each with an owner of its name and a connection string of its own. Naming `database` itself declares its extensions. What is no longer declared is kept.
    default: []
  roles:
    description: Roles besides the owners, each with a connection string of its own. What is no longer declared is kept.
    default: []
  slots:
    description: "From where consumers of changes read, such as Debezium: logical replication slots that go on after a failover. What is no longer declared is kept."
    default: []
  pooling:
    description: Pooled connections to the primary, on a port of their own. They wait through planned changes; see [pooling.md](pooling.md).
    default: {}
  backups:
    description: Where backups are kept, when they are taken, and for how long; see [backups.md](backups.md).
    default: {}
  backupPassphrase:
    description: "Encrypts the backups. Default: they are not encrypted."
    default: ""
  s3SecretKey:
    description: The secret half of `backups.s3.accessKey`.
    default: ""
  monitoring:
    description: What Prometheus reads, see [monitoring.md](monitoring.md). `status` and `open` work without it.
    default: {}
  notify:
    description: Who hears when the cluster becomes degraded or down, and when it is healthy again; see [monitoring.md](monitoring.md).
    default: {}
  notifyUrl:
    description: The same as `notify.url`, encrypted.
    default: ""
