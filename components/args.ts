import type * as pulumi from "@pulumi/pulumi";

/** The keys of a stack file, as arguments of `PostgresCluster`. Generated from src/plan/stackFile/keys.ts by `npm run golden`. */
export interface ClusterArgs {
  /** The replication mode. `async`: asynchronous streaming replication; commits do not wait for a standby. `quorum`: synchronous streaming replication; a commit is acknowledged once standbys have flushed it. `logical`: logical replication from a publisher to writable subscribers. You can switch between `async` and `quorum` at any time, without a restart. Allowed: async, quorum, logical. */
  readonly mode: "async" | "quorum" | "logical";
  /** The PostgreSQL instances, each in its own container. Mode async needs at least one; modes quorum and logical need at least two. */
  readonly nodes: readonly {
    /** The node's name, which is also its identity: changing it removes the node and adds a new one. It must be a DNS label (lower-case letters, digits and hyphens), and not `arbiter`, `proxy`, `backup`, `localhost` or the name of another container of the cluster, such as `pool`. */
    readonly name: string;
    /** PostgreSQL parameters that override the cluster's `parameters` on this node. Default: no overrides. */
    readonly parameters?: Readonly<Record<string, string | number | boolean>>;
    /** Resource limits that override the cluster's `resources` on this node. */
    readonly resources?: {
      /** The memory limit of a node's container. A query that needs more fails with `out of memory`; other sessions continue. Allowed: 64MB or more, in whole megabytes: 512MB, 2GB (units kB, MB, GB, TB). Default: `1GB`. */
      readonly memory?: string;
      /** The size of /dev/shm, which parallel queries use. It counts towards `memory`. If it is too small, queries fail with `could not resize shared memory segment`. Building an HNSW index needs all of `maintenance_work_mem` there. Allowed: 16MB or more, in whole megabytes: 512MB, 2GB (units kB, MB, GB, TB). Default: `256MB`. */
      readonly shmSize?: string;
      /** The number of CPU cores that a node's container may use. Allowed: a number of cores, 0.01 or more: 1.5. Default: no limit. */
      readonly cpus?: number;
    };
    /** Overrides the cluster's `storage` on this node. */
    readonly storage?: {
      /** An existing folder on the Docker host, in which each node gets a subfolder for its data. It cannot be changed for an existing node. See docs/how-to/storage.md. Allowed: an absolute path on the Docker host: /mnt/nvme/pg. Default: Docker's own folder for volumes. */
      readonly folder?: string;
    };
    /** The host on which the node runs. Required if `hosts` is set. Allowed: the name of one of `hosts`. */
    readonly host?: string;
    /** The node's major version of PostgreSQL during a major upgrade. Nodes whose version differs from the cluster's replicate from the other nodes. The `upgrade` command sets this key. Allowed: 17, 18, 19. Default: the cluster's `postgres`. */
    readonly postgres?: 17 | 18 | 19;
    /** The host port at which clients reach this node without the proxy. It adds the output `directConnectionString`, for drivers that find the primary themselves. See docs/how-to/network-access.md#connect-without-the-proxy. Allowed: a whole number from 1 to 65535. */
    readonly directPort?: number;
    /** Mode logical only. The host port that routes to this node. Required on each subscriber. Allowed: a whole number from 1 to 65535. */
    readonly port?: number;
    /** Mode logical only. Makes this node a physical standby of the publisher, instead of a subscriber. Allowed: the publisher's name. */
    readonly follows?: string;
    /** Mode logical only. The node that this one replaces in a major upgrade. `publisher`, `subscribers`, outputs and backups keep using that name. The `upgrade` command sets this key. Allowed: the name of a current or previous node. */
    readonly succeeds?: string;
  }[];
  /** The Docker hosts of a multi-host cluster: three or more database hosts, or just one in a `site`. Not every host needs a node. See docs/how-to/multiple-hosts.md. Default: a single host, the current Docker Engine. */
  readonly hosts?: readonly {
    /** The name by which other keys, such as `nodes[].host`, refer to this host. Allowed: lower-case letters, digits and hyphens, up to 20 characters. */
    readonly name: string;
    /** The IP address at which the other hosts and the clients reach this host. Allowed: an IPv4 address of the host: 10.0.0.11. */
    readonly address: pulumi.Input<string>;
    /** The address of the host's Docker Engine. Allowed: an ssh://, tcp:// or unix:// URL, as in DOCKER_HOST: ssh://root@10.0.0.11. */
    readonly docker: pulumi.Input<string>;
    /** The public key of the host's ssh server, for an ssh:// address in `docker`. No other key is accepted. Needs OpenSSH 8.5 or newer. Allowed: the content of /etc/ssh/ssh_host_ed25519_key.pub: ssh-ed25519 AAAAC3Nz…. Default: your `known_hosts`. */
    readonly hostKey?: pulumi.Input<string>;
    /** The host's site, such as a data centre. Of two sites, one replicates asynchronously from the other. See docs/how-to/disaster-recovery.md. Allowed: lower-case letters, digits and hyphens, up to 20 characters. Default: all hosts are one site. */
    readonly site?: string;
    /** A `client` host runs only the proxy and the pooler, on 127.0.0.1, for its applications. It has no data and no vote. See docs/how-to/multiple-hosts.md#client-hosts. Allowed: database, client. Default: `database`. */
    readonly role?: "database" | "client";
  }[];
  /** The first of 20 consecutive ports that `hosts` use for traffic among themselves. Stacks that share hosts need separate ranges. Allowed: a whole number from 1024 to 65515. Default: `7400`. */
  readonly internalPorts?: number;
  /** The DNS name that clients on other machines connect to. It is added to the cluster's certificate; you create the DNS record yourself. With `hosts`, the name must resolve to the addresses of all hosts, and is used in the connection strings. Allowed: a full DNS name: db.example.com. */
  readonly dnsName?: pulumi.Input<string>;
  /** The host port for reads and writes. It always routes to the current primary; in mode logical, to the publisher. Allowed: a whole number from 1 to 65535. Default: `5440`. */
  readonly port?: number;
  /** The host port for read-only connections. It routes to any healthy standby. Allowed: a whole number from 1 to 65535. Default: `port` + 1. */
  readonly readOnlyPort?: number;
  /** The host address on which `port` and `readOnlyPort` are published. `0.0.0.0` opens them to every network, and Docker bypasses host firewalls such as ufw. Allowed: an address of the host: 127.0.0.1 for this host only, 0.0.0.0 for every network it is on. Default: `127.0.0.1`. */
  readonly publishAddress?: pulumi.Input<string>;
  /** The name of the application's database, and of the role that owns it. Allowed: lower-case letters, digits and _, not beginning with a digit, up to 63 characters. Default: `app`. */
  readonly database?: string;
  /** Mode quorum only. Settings for synchronous replication. */
  readonly synchronous?: {
    /** The number of standbys that must flush a commit before it is acknowledged. It must be less than the number of nodes. Allowed: a whole number from 1 to 999. Default: `1`. */
    readonly number?: number;
    /** Whether writes wait (`required`) or continue (`preferred`) while no standby is available. With `preferred`, commits from that period are lost if the primary is lost. Allowed: required (writes wait while no standby is available) or preferred (writes continue). Default: `required`. */
    readonly dataDurability?: "required" | "preferred";
  };
  /** Whether the standbys replace a frozen or partitioned primary before its lease expires, which takes 3 to 5 s. With `false`, they wait for the lease, as in unpatched Patroni, which takes about 25 s. That also applies to the loss of the primary's host. With either value, a primary that crashes or is stopped is replaced at once, and commits are equally durable. Fast failover needs synchronous standbys, as in mode quorum or of a publisher; mode async always waits for the lease. Allowed: true, false. Default: `true`. */
  readonly fastFailover?: boolean;
  /** PostgreSQL configuration parameters for all nodes, with the names, values and units of postgresql.conf. Default: PostgreSQL's defaults, except for a few that the cluster overrides. */
  readonly parameters?: Readonly<Record<string, string | number | boolean>>;
  /** The resource limits of each node's container. */
  readonly resources?: {
    /** The memory limit of a node's container. A query that needs more fails with `out of memory`; other sessions continue. Allowed: 64MB or more, in whole megabytes: 512MB, 2GB (units kB, MB, GB, TB). Default: `1GB`. */
    readonly memory?: string;
    /** The size of /dev/shm, which parallel queries use. It counts towards `memory`. If it is too small, queries fail with `could not resize shared memory segment`. Building an HNSW index needs all of `maintenance_work_mem` there. Allowed: 16MB or more, in whole megabytes: 512MB, 2GB (units kB, MB, GB, TB). Default: `256MB`. */
    readonly shmSize?: string;
    /** The number of CPU cores that a node's container may use. Allowed: a number of cores, 0.01 or more: 1.5. Default: no limit. */
    readonly cpus?: number;
  };
  /** Where the nodes keep their data. */
  readonly storage?: {
    /** An existing folder on the Docker host, in which each node gets a subfolder for its data. It cannot be changed for an existing node. See docs/how-to/storage.md. Allowed: an absolute path on the Docker host: /mnt/nvme/pg. Default: Docker's own folder for volumes. */
    readonly folder?: string;
  };
  /** `auto` derives PostgreSQL's memory, WAL, autovacuum, parallelism and planner parameters, and `shmSize`, from each node's `resources`. It also enables `pg_stat_statements` and the logging of slow statements. `parameters` take precedence. See docs/how-to/tuning.md. Allowed: none, auto. Default: `none`. */
  readonly tuning?: "none" | "auto";
  /** Docker's restart policy for all containers of the cluster. Allowed: unless-stopped, always, on-failure, no. Default: `unless-stopped`. */
  readonly restart?: "unless-stopped" | "always" | "on-failure" | "no";
  /** Generation counters for rotating secrets. When a counter is incremented, the next `up` creates new secrets of that kind. The `rotate` command does both. */
  readonly rotation?: {
    /** The generation of the passwords. Allowed: a whole number from 1 to 9999. Default: `1`. */
    readonly passwords?: number;
    /** The generation of the cluster's certificate. Allowed: a whole number from 1 to 9999. Default: `1`. */
    readonly certificates?: number;
    /** The generation of the certificate authority (CA). Allowed: a whole number from 1 to 9999. Default: `1`. */
    readonly ca?: number;
    /** CAs up to this generation are no longer trusted. It must be `ca` - 1, or `ca` - 2 during a CA rotation. Allowed: a whole number from 0 to 9998. Default: `0`. */
    readonly retiredCa?: number;
  };
  /** The validity periods of the TLS certificates. */
  readonly certificates?: {
    /** The validity of the cluster's certificate, in days. Only `up` renews it. Allowed: a whole number from 1 to 12166. Default: `caDays`. */
    readonly days?: number;
    /** The validity of the CA certificate, in days. If `days` is set, this must be at least three times as much. Allowed: a whole number from 3 to 36500. Default: `3650`. */
    readonly caDays?: number;
  };
  /** Settings for the base backup that clones a node. */
  readonly baseBackup?: {
    /** The maximum transfer rate of a base backup, per second. Allowed: 32kB to 1024MB (per second): 20MB. Default: no limit. */
    readonly maxRate?: string;
  };
  /** The subnet of the cluster's Docker network. Set it if Docker's choice conflicts with a VPN, or if Docker's address pools are exhausted. Allowed: an unused IPv4 subnet, /8 to /28: 10.80.0.0/24. Default: a free subnet, chosen automatically. */
  readonly subnet?: string;
  /** The major version of PostgreSQL. To change it on an existing cluster, use the `upgrade` command. Allowed: 17, 18, 19. Default: `17`. */
  readonly postgres?: 17 | 18 | 19;
  /** The date of the image's last package update. Changing it rebuilds the image and replaces the containers in a rolling update. Allowed: a date; `npm run update` sets it: 2026-12-20. */
  readonly updated?: string;
  /** Mode logical only. The node whose tables are published. */
  readonly publisher?: string;
  /** Mode logical only. SQL files, applied once on every node, in this order. Allowed: a list of SQL files below configs/. Default: `[]`. */
  readonly schema?: readonly string[];
  /** Mode logical only. What is replicated, and to which nodes; see docs/how-to/logical-replication.md. */
  readonly publications?: readonly {
    /** The publication's name in PostgreSQL. Allowed: a publication's name, up to 63 bytes. */
    readonly name: string;
    /** Tables to publish: a name, or a mapping with a column list (`columns`) and a row filter (`where`). Allowed: a list of tables: public.users, or { name: public.users, columns: [id, name], where: active }. */
    readonly tables?: readonly (string | { readonly name: string; readonly columns?: readonly string[]; readonly where?: string })[];
    /** All current and future tables of these schemas. Allowed: a list of schemas. Default: `[]`. */
    readonly schemas?: readonly string[];
    /** All current and future tables of the database. Allowed: true, false. Default: `false`. */
    readonly allTables?: boolean;
    /** Which changes are published. Allowed: a list of insert, update, delete, truncate. Default: `["insert","update","delete","truncate"]`. */
    readonly operations?: readonly ("insert" | "update" | "delete" | "truncate")[];
    /** Nodes that receive it. Allowed: a list of subscribers. Default: all subscribers. */
    readonly subscribers?: readonly string[];
  }[];
  /** Additional databases. Each gets an owner role of the same name and its own connection string. An entry with the name of `database` declares the extensions of that database. Deleting an entry does not drop its database: use `remove`. */
  readonly databases?: readonly {
    /** The name of the database, and of the role that owns it. Allowed: lower-case letters, digits and _, not beginning with a digit, up to 63 characters. */
    readonly name: string;
    /** The locale by which the database sorts and compares text. It cannot be changed once the database exists. The encoding is always UTF-8. Allowed: C, C.UTF-8, en_US.UTF-8, or an ICU language tag: hu, de-AT, en-u-kn. Default: `C.UTF-8`, or that of the existing database. */
    readonly locale?: string;
    /** The extensions to create in the database. Every image includes PostgreSQL's own extensions, pgvector (`vector`), `pg_cron`, `pgaudit`, `pg_partman` and `pg_repack`. Others, such as `postgis` and `timescaledb`, are added to the image when they are declared, if Debian packages them. Allowed: a list of extensions: vector, pg_trgm; or { name: vector, remove: true }. Default: `[]`. */
    readonly extensions?: readonly (string | { readonly name: string; readonly remove: true })[];
    /** `true` drops the database, with its data, slots and owner. Allowed: true, false. Default: `false`. */
    readonly remove?: boolean;
  }[];
  /** Login roles in addition to the database owners. Each gets its own connection string. Deleting an entry does not drop its role: use `remove`. */
  readonly roles?: readonly {
    /** The name of the role, which no database may have. Allowed: lower-case letters, digits and _, not beginning with a digit, up to 63 characters. */
    readonly name: string;
    /** The role's privileges on all tables, including future ones. `read`: read them. `write`: read and write them. `replicate`: read them, bypassing row-level security, and stream their changes from a replication slot. `granted`: only the privileges that you grant yourself, for example to use row-level security. Allowed: read, write, replicate, granted. Default: `read`. */
    readonly access?: "read" | "write" | "replicate" | "granted";
    /** The databases that the role may connect to. Allowed: a list of declared databases. Default: `database`. */
    readonly databases?: readonly string[];
    /** The maximum number of concurrent connections of the role. Allowed: a whole number from 1 to 10000. Default: no limit. */
    readonly connectionLimit?: number;
    /** `true` drops the role and terminates its sessions. `up` refuses that while the role owns objects or has been granted privileges on them. Allowed: true, false. Default: `false`. */
    readonly remove?: boolean;
  }[];
  /** Logical replication slots for change data capture (CDC) clients such as Debezium. They are synchronized to the standbys, so they survive a failover. Deleting an entry does not drop its slot: use `remove`. */
  readonly slots?: readonly {
    /** The name of the slot. With the plugin `pgoutput`, an empty publication of the same name is created with it. Allowed: lower-case letters, digits and _, up to 63 characters. */
    readonly name: string;
    /** The output plugin, which determines the format of the changes. It cannot be changed on an existing slot. Allowed: pgoutput, wal2json, test_decoding. Default: `pgoutput`. */
    readonly plugin?: "pgoutput" | "wal2json" | "test_decoding";
    /** The database whose changes the slot delivers. It cannot be changed on an existing slot. Allowed: a declared database. Default: `database`. */
    readonly database?: string;
    /** `true` drops the slot, and the publication that was created with it. The unread changes are lost. Allowed: true, false. Default: `false`. */
    readonly remove?: boolean;
  }[];
  /** Connection pooling with PgBouncer, on a separate port. During a switchover or a restart, its clients wait instead of being disconnected. See docs/how-to/connection-pooling.md. */
  readonly pooling?: {
    /** Port on the host at which clients connect to the pooler. Allowed: a whole number from 1 to 65535. */
    readonly port: number;
    /** Port on the host for pooled connections to the standbys. Allowed: a whole number from 1 to 65535. */
    readonly readOnlyPort?: number;
    /** How long a client has a server connection: for one `transaction`, or for its whole `session`. Session mode supports `LISTEN`, advisory locks and `SET`, but a switchover disconnects its clients. Allowed: transaction, session. Default: `transaction`. */
    readonly mode?: "transaction" | "session";
    /** The roles that use session mode, whatever `mode` is. Allowed: a list of declared roles and database owners. */
    readonly sessionRoles?: readonly string[];
    /** `true` runs `DISCARD ALL` after every transaction, so that one client's `SET` never reaches another. It costs throughput. Allowed: true, false. Default: `false`. */
    readonly resetSession?: boolean;
    /** Maximum number of connections to the primary per role and database. Further clients wait for a free connection. Allowed: a whole number from 1 to 10000. Default: `20`. */
    readonly size?: number;
  };
  /** The addresses from which clients may connect, on all client ports. The Docker hosts and the cluster's network are always allowed. See docs/how-to/network-access.md. Allowed: a list of IPv4 addresses, and of networks without host bits: [203.0.113.7, 10.0.0.0/24]. Default: every address that reaches `publishAddress`; an empty list counts as not set. */
  readonly allow?: pulumi.Input<readonly pulumi.Input<string>[]>;
  /** A standby whose replay is further behind the primary than this is taken out of the read-only ports until it has caught up. Its open sessions are closed after another 10 s. Allowed: 2s to 24h (units s, min, h): 30s. Default: no limit. */
  readonly maxLag?: string;
  /** With two sites: the primary site stops writes when it has not reached the other site for this long, and `failover` waits as long. See docs/how-to/disaster-recovery.md#a-site-that-is-cut-off. Allowed: a whole number from 15 to 3600. Default: no fencing: a broken link never stops writes. */
  readonly siteFencingSeconds?: number;
  /** A certificate of your own, such as one from Let's Encrypt, for the clients that connect by its name. A renewal needs no `up`. See docs/how-to/own-certificate.md. */
  readonly serverCertificate?: {
    /** The DNS name for which the servers present this certificate. Clients that use another name or an address get the cluster's certificate. Allowed: a full DNS name: db.example.com. */
    readonly name: string;
    /** The folder on every Docker host that has the files and, if they are links, their targets. Allowed: an absolute path on the Docker host: /etc/letsencrypt. */
    readonly folder: string;
    /** The certificate, followed by its intermediate certificates. Allowed: a path relative to `folder`: live/db.example.com/fullchain.pem. Default: `fullchain.pem`. */
    readonly certificate?: string;
    /** The private key, without a passphrase. Allowed: a path relative to `folder`: live/db.example.com/fullchain.pem. Default: `privkey.pem`. */
    readonly key?: string;
    /** The certificate of the private CA that clients trust. Allowed: a path relative to `folder`: live/db.example.com/fullchain.pem. Default: the public CAs. */
    readonly ca?: string;
  };
  /** Backups and WAL archiving with pgBackRest, for point-in-time recovery: repository, schedule and retention. See docs/how-to/backups.md. */
  readonly backups?: {
    /** `false` turns off backups and WAL archiving, so that nothing can be restored. Allowed: true, false. Default: `true`. */
    readonly enabled?: boolean;
    /** The host that runs the backup container, if the cluster has several `hosts`. Without `s3`, the repository is on that host too. Allowed: the name of one of `hosts`. Default: the last of `hosts`. */
    readonly host?: string;
    /** Folder on the Docker host that holds the repository, preferably on another disk than the data. Cannot be combined with `s3`. Allowed: an absolute path on the Docker host: /srv/backups. Default: a Docker volume. */
    readonly folder?: string;
    /** Keeps the repository in an S3-compatible bucket. Cannot be combined with `folder`. */
    readonly s3?: {
      /** Name of the bucket, which must exist. pgBackRest does not accept a dot in the name. Allowed: the bucket's name. */
      readonly bucket: pulumi.Input<string>;
      /** Host name of the S3 service, with an optional port. The service must use HTTPS. Allowed: the server's name, without https://: s3.eu-central-1.amazonaws.com, minio.example.com:9000. */
      readonly endpoint: pulumi.Input<string>;
      /** Region of the bucket. Allowed: the bucket's region. Default: `us-east-1`. */
      readonly region?: pulumi.Input<string>;
      /** Access key ID, with permission to read, write, list and delete in the bucket. The secret access key goes in `s3SecretKey`, or `secondS3SecretKey` for the second repository. Allowed: the access key ID. */
      readonly accessKey: pulumi.Input<string>;
      /** Path of the repository within the bucket. Allowed: a path within the bucket: /backups. Default: `/`. */
      readonly path?: pulumi.Input<string>;
      /** CA certificate to trust, for an S3 service whose certificate is self-signed or from a private CA. Allowed: a CA certificate in PEM format. */
      readonly ca?: pulumi.Input<string>;
    };
    /** Schedule of full backups. Allowed: a time in UTC, daily or on one weekday: "02:00", sunday 02:00. Default: `sunday 02:00`. */
    readonly full?: string;
    /** Schedule of differential backups, which hold the changes since the last full backup. Allowed: a time in UTC, daily or on one weekday: "02:00", sunday 02:00. Default: `02:00`. */
    readonly differential?: string;
    /** Retention in days: how far back point-in-time recovery is possible. Allowed: 1 to 9999. Default: `7`. */
    readonly days?: number;
    /** Beyond `days`, keeps one full backup of each of this many past months. Such a backup restores only the moment at which it ended. Allowed: 0 to 1200. Default: none. */
    readonly monthly?: number;
    /** How much WAL the primary keeps while archiving fails. Beyond this size, the queue is dropped, and point-in-time recovery has a gap until the next backup. A declared size must fit on each node's disk. Allowed: 64MB or more, in whole megabytes: 100GB. Default: derived from the disk. */
    readonly maxQueue?: string;
    /** Parallel processes for WAL archiving, backups and restore tests. Allowed: a whole number from 1 to 64. Default: a quarter of the host's cores. */
    readonly processes?: number;
    /** When and where backups are restored, to test them. */
    readonly restoreTest?: {
      /** Schedule of restore tests. The first backup, and one that is taken with the `backup` command, are always tested. Allowed: a time in UTC, daily or on one weekday: "02:00", sunday 02:00. Default: after every backup. */
      readonly schedule?: string;
      /** Folder on the Docker host for the restored copy, which is as large as the database. Allowed: an absolute path on the Docker host: /srv/backups. Default: a Docker volume. */
      readonly folder?: string;
      /** The host that runs the restore tests. Requires `folder`. Allowed: the name of one of `hosts`. Default: `backups.host`. */
      readonly host?: string;
    };
    /** A second repository, with its own backups and WAL archive. Neither repository needs the other. */
    readonly second?: {
      /** The host that runs its backup container. Allowed: the name of one of `hosts`. Default: the first of `hosts` other than `backups.host`. */
      readonly host?: string;
      /** Folder on that host. Either this or `s3` is required. Allowed: an absolute path on the Docker host: /srv/backups. */
      readonly folder?: string;
      /** An S3-compatible bucket. */
      readonly s3?: {
        /** Name of the bucket, which must exist. pgBackRest does not accept a dot in the name. Allowed: the bucket's name. */
        readonly bucket: pulumi.Input<string>;
        /** Host name of the S3 service, with an optional port. The service must use HTTPS. Allowed: the server's name, without https://: s3.eu-central-1.amazonaws.com, minio.example.com:9000. */
        readonly endpoint: pulumi.Input<string>;
        /** Region of the bucket. Allowed: the bucket's region. Default: `us-east-1`. */
        readonly region?: pulumi.Input<string>;
        /** Access key ID, with permission to read, write, list and delete in the bucket. The secret access key goes in `s3SecretKey`, or `secondS3SecretKey` for the second repository. Allowed: the access key ID. */
        readonly accessKey: pulumi.Input<string>;
        /** Path of the repository within the bucket. Allowed: a path within the bucket: /backups. Default: `/`. */
        readonly path?: pulumi.Input<string>;
        /** CA certificate to trust, for an S3 service whose certificate is self-signed or from a private CA. Allowed: a CA certificate in PEM format. */
        readonly ca?: pulumi.Input<string>;
      };
      /** Retention in days. Allowed: 1 to 9999. Default: `backups.days`. */
      readonly days?: number;
      /** Months with a monthly backup. Allowed: 0 to 1200. Default: `backups.monthly`. */
      readonly monthly?: number;
    };
  };
  /** Passphrase that encrypts the backups and the WAL archive. Keep a copy elsewhere: a restore needs it. Default: no encryption. */
  readonly backupPassphrase?: pulumi.Input<string>;
  /** Secret access key that belongs to `backups.s3.accessKey`. Required with `backups.s3`. */
  readonly s3SecretKey?: pulumi.Input<string>;
  /** The same for `backups.second.s3`. */
  readonly secondS3SecretKey?: pulumi.Input<string>;
  /** Masked copies of a database, for pull requests and laptops. They run on the host of the backups. See docs/how-to/copies.md. */
  readonly copies?: {
    /** The file in `configs/` that says how each column is masked. `copy --rules` drafts it. Allowed: a file in configs/: copies.yaml. */
    readonly rules: string;
    /** The database to copy. Allowed: lower-case letters, digits and _, not beginning with a digit, up to 63 characters. Default: the application's. */
    readonly database?: string;
    /** Days after which a copy deletes itself. Allowed: a whole number from 1 to 90. Default: `3`. */
    readonly days?: number;
    /** How many copies may exist at once. Allowed: a whole number from 1 to 100. Default: `10`. */
    readonly max?: number;
    /** The memory limit of each copy. Allowed: a size from 256MB to 1TB. Default: `1GB`. */
    readonly memory?: string;
    /** An existing folder on the Docker host for the base and the copies. On XFS or btrfs, they share their unchanged blocks. Allowed: an absolute path on the Docker host: /srv/copies. Default: a Docker volume. */
    readonly folder?: string;
  };
  /** Exposes the cluster's metrics to Prometheus. `status` and `open` work without it. See docs/how-to/monitoring.md. */
  readonly monitoring?: {
    /** Port on 127.0.0.1 of each host at which Prometheus discovers its targets and scrapes their metrics. Allowed: a whole number from 1 to 65535. Default: none. */
    readonly port?: number;
  };
  /** Sends a notification to a webhook when the cluster becomes degraded or goes down, and when it is healthy again. See docs/how-to/monitoring.md. */
  readonly notify?: {
    /** URL of a Slack, Discord, Teams or custom webhook. To keep the URL secret, set `notifyUrl` instead. Allowed: a webhook: https://hooks.slack.com/services/... */
    readonly url?: string;
    /** CA certificate to trust, for a webhook whose certificate is self-signed or from a private CA. Allowed: a CA certificate in PEM format. */
    readonly ca?: string;
  };
  /** URL of the webhook, stored as a secret. Use it instead of `notify.url`. */
  readonly notifyUrl?: pulumi.Input<string>;
  /** Where Docker sends the logs of all containers. See docs/how-to/monitoring.md#ship-the-logs. */
  readonly logging?: {
    /** Docker's logging driver. Allowed: a logging driver of Docker: journald, syslog, fluentd, gelf. Default: `json-file`. */
    readonly driver?: string;
    /** The driver's options, as for `docker run --log-opt`. Allowed: a mapping: { syslog-address: udp://10.0.0.5:514 }. Default: five files of 20 MB for `json-file`; `mode: non-blocking` for other drivers. */
    readonly options?: Readonly<Record<string, string>>;
  };
}
