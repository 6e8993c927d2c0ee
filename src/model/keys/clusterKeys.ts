import { isIP } from "node:net";
import * as v from "valibot";
import { commandName } from "../../util/commandLine.ts";
import { containerRestarts, dataDurabilities, modes } from "../clusterSpec.ts";
import { defaultVersion, versions } from "../postgres/versions.ts";
import type { Key, Keys } from "./key.ts";
import {
  booleanSchema,
  choice,
  databaseSchema,
  dnsNameSchema,
  hostFolder,
  port,
  size,
  wholeNumber,
} from "./schemas.ts";

const addressSchema = v.pipe(
  v.string("is not text"),
  v.check((address) => isIP(address) !== 0 && !address.includes("%"), "is not an IP address"),
  v.description("an address of the host: 127.0.0.1 for this host only, 0.0.0.0 for every network it is on"),
);

const subnetSchema = v.pipe(
  v.string("is not text"),
  v.check((subnet) => {
    const [, address = "", bits] = /^(.+)\/(\d+)$/.exec(subnet) ?? [];
    return isIP(address) === 4 && Number(bits) >= 8 && Number(bits) <= 28;
  }, "is not a subnet"),
  v.description("an unused IPv4 subnet, /8 to /28: 10.80.0.0/24"),
);

/** Pulumi's YAML parser reads an unquoted date as a timestamp, and passes on `2026-12-20 00:00:00 +0000 UTC`. */
const dateSchema = v.pipe(
  v.string("is not text"),
  v.regex(/^\d{4}-\d\d-\d\d(?:[T ]00:00:00(?:Z| \+0000 UTC))?$/, "is not a date"),
  v.transform((text) => text.slice(0, 10)),
  v.check((date) => !Number.isNaN(Date.parse(date)), "is not a date"),
  v.description(`a date; \`${commandName("update")}\` sets it: 2026-12-20`),
);

const megabytes = (min: number) =>
  size(min * 2 ** 20, 2 ** 50, 2 ** 20, `${min}MB or more, in whole megabytes: 512MB, 2GB (units kB, MB, GB, TB)`);

const hostNameSchema = v.pipe(
  v.string("is not text"),
  v.regex(/^[a-z0-9](?:[a-z0-9-]{0,18}[a-z0-9])?$/, "is not a valid name for a host"),
  v.description("lower-case letters, digits and hyphens, up to 20 characters"),
);

const engineSchema = v.pipe(
  v.string("is not text"),
  v.regex(/^(?:ssh|tcp|unix):\/\/[^\s/]*\S*$/, "is not the address of a Docker Engine"),
  v.description("an ssh://, tcp:// or unix:// URL, as in DOCKER_HOST: ssh://root@10.0.0.11"),
);

const hosts = {
  name: {
    text: "The name by which other keys, such as `nodes[].host`, refer to this host.",
    schema: hostNameSchema,
    required: true,
  },
  address: {
    text: "The IP address at which the other hosts and the clients reach this host.",
    placeholder: "192.0.2.#",
    schema: v.pipe(
      v.string("is not text"),
      v.check((address) => isIP(address) === 4, "is not an IPv4 address"),
      v.description("an IPv4 address of the host: 10.0.0.11"),
    ),
    required: true,
  },
  docker: {
    text: "The address of the host's Docker Engine.",
    placeholder: "unix:///dev/null/unknown-#",
    schema: engineSchema,
    required: true,
  },
  hostKey: {
    text: "The public key of the host's ssh server, for an ssh:// address in `docker`. No other key is accepted. Needs OpenSSH 8.5 or newer.",
    placeholder: "ssh-ed25519 AAAAunknown#",
    schema: v.pipe(
      v.string("is not text"),
      v.regex(/^[\w@.-]+ AAAA[\w+/=]+( .*)?\s*$/, "is not a public key in OpenSSH's format"),
      v.description("the content of /etc/ssh/ssh_host_ed25519_key.pub: ssh-ed25519 AAAAC3Nz…"),
    ),
    otherwise: "your `known_hosts`",
  },
  site: {
    text: "The host's site, such as a data centre. Of two sites, one replicates asynchronously from the other. See [Disaster recovery](../how-to/disaster-recovery.md).",
    schema: hostNameSchema,
    otherwise: "all hosts are one site",
  },
  role: {
    text: "A `client` host runs only the proxy and the pooler, on 127.0.0.1, for its applications. It has no data and no vote. See [Client hosts](../how-to/multiple-hosts.md#client-hosts).",
    schema: choice(["database", "client"], "role of a host"),
    default: "database",
  },
} satisfies Keys;

const resources = {
  memory: {
    text: "The memory limit of a node's container. A query that needs more fails with `out of memory`; other sessions continue.",
    schema: megabytes(64),
    default: "1GB",
  },
  shmSize: {
    text: "The size of /dev/shm, which parallel queries use. It counts towards `memory`. If it is too small, queries fail with `could not resize shared memory segment`. Building an HNSW index needs all of `maintenance_work_mem` there.",
    schema: megabytes(16),
    default: "256MB",
  },
  cpus: {
    text: "The number of CPU cores that a node's container may use.",
    schema: v.pipe(
      v.number("is not a number"),
      v.minValue(0.01, "is below Docker's minimum"),
      v.description("a number of cores, 0.01 or more: 1.5"),
    ),
    otherwise: "no limit",
  },
} satisfies Keys;

const storage = {
  folder: {
    text: "An existing folder on the Docker host, in which each node gets a subfolder for its data. It cannot be changed for an existing node. See [Storage](../how-to/storage.md).",
    schema: hostFolder("/mnt/nvme/pg"),
    otherwise: "Docker's own folder for volumes",
  },
} satisfies Keys;

const parameters = {
  text: "PostgreSQL configuration parameters for all nodes, with the names, values and units of postgresql.conf.",
  type: "Readonly<Record<string, string | number | boolean>>",
  otherwise: "PostgreSQL's defaults, except for a few that the cluster overrides",
} satisfies Key;

const generation = wholeNumber(1, 9999);

const version = v.pipe(v.picklist(versions, "is not a supported version"), v.description(versions.join(", ")));

/** The stack keys that every cluster has. Features add theirs: see plan/stackFile/keys.ts. */
export const clusterKeys = {
  mode: {
    text: "The replication mode. `async`: asynchronous streaming replication; commits do not wait for a standby. `quorum`: synchronous streaming replication; a commit is acknowledged once standbys have flushed it. `logical`: logical replication from a publisher to writable subscribers. You can switch between `async` and `quorum` at any time, without a restart.",
    schema: choice(modes, "mode"),
    required: true,
  },
  nodes: {
    text: "The PostgreSQL instances, each in its own container. Mode async needs at least one; modes quorum and logical need at least two.",
    isList: true,
    required: true,
    keys: {
      name: {
        text: "The node's name, which is also its identity: changing it removes the node and adds a new one. It must be a DNS label (lower-case letters, digits and hyphens), and not `arbiter`, `proxy`, `backup`, `localhost` or the name of another container of the cluster, such as `pool`.",
        schema: v.string("is not text"),
        required: true,
      },
      parameters: {
        ...parameters,
        text: "PostgreSQL parameters that override the cluster's `parameters` on this node.",
        otherwise: "no overrides",
      },
      resources: { text: "Resource limits that override the cluster's `resources` on this node.", keys: resources },
      storage: { text: "Overrides the cluster's `storage` on this node.", keys: storage },
      host: {
        text: "The host on which the node runs. Required if `hosts` is set.",
        schema: v.pipe(v.string("is not text"), v.description("the name of one of `hosts`")),
      },
      postgres: {
        text: "The node's major version of PostgreSQL during a major upgrade. Nodes whose version differs from the cluster's replicate from the other nodes. The `upgrade` command sets this key.",
        schema: version,
        otherwise: "the cluster's `postgres`",
      },
      directPort: {
        text: "The host port at which clients reach this node without the proxy. It adds the output `directConnectionString`, for drivers that find the primary themselves. See [Network access](../how-to/network-access.md#connect-without-the-proxy).",
        schema: port,
      },
      port: {
        text: "The host port that routes to this node. Required on each subscriber.",
        schema: port,
        mode: "logical",
      },
      follows: {
        text: "Makes this node a physical standby of the publisher, instead of a subscriber.",
        schema: v.pipe(v.string("is not text"), v.description("the publisher's name")),
        mode: "logical",
      },
      succeeds: {
        text: "The node that this one replaces in a major upgrade. `publisher`, `subscribers`, outputs and backups keep using that name. The `upgrade` command sets this key.",
        schema: v.pipe(
          v.string("is not text"),
          v.regex(/^[a-z][a-z0-9-]*$/, "is not the name of a node"),
          v.description("the name of a current or previous node"),
        ),
        mode: "logical",
      },
    },
  },
  hosts: {
    text: "The Docker hosts of a multi-host cluster: three or more database hosts, or just one in a `site`. Not every host needs a node. See [Multiple hosts](../how-to/multiple-hosts.md).",
    isList: true,
    otherwise: "a single host, the current Docker Engine",
    keys: hosts,
  },
  internalPorts: {
    text: "The first of 20 consecutive ports that `hosts` use for traffic among themselves. Stacks that share hosts need separate ranges.",
    schema: wholeNumber(1024, 65_515),
    default: 7400,
  },
  dnsName: {
    text: "The DNS name that clients on other machines connect to. It is added to the cluster's certificate; you create the DNS record yourself. With `hosts`, the name must resolve to the addresses of all hosts, and is used in the connection strings.",
    placeholder: "unknown-#.invalid",
    schema: dnsNameSchema,
  },
  port: {
    text: "The host port for reads and writes. It always routes to the current primary; in mode logical, to the publisher.",
    schema: port,
    default: 5440,
  },
  readOnlyPort: {
    text: "The host port for read-only connections. It routes to any healthy standby.",
    schema: port,
    otherwise: "`port` + 1",
  },
  publishAddress: {
    text: "The host address on which `port` and `readOnlyPort` are published. `0.0.0.0` opens them to every network, and Docker bypasses host firewalls such as ufw.",
    placeholder: "192.0.2.#",
    schema: addressSchema,
    default: "127.0.0.1",
  },
  database: {
    text: "The name of the application's database, and of the role that owns it.",
    schema: databaseSchema,
    default: "app",
  },
  synchronous: {
    text: "Settings for synchronous replication.",
    mode: "quorum",
    keys: {
      number: {
        text: "The number of standbys that must flush a commit before it is acknowledged. It must be less than the number of nodes.",
        schema: wholeNumber(1, 999),
        default: 1,
      },
      dataDurability: {
        text: "Whether writes wait (`required`) or continue (`preferred`) while no standby is available. With `preferred`, commits from that period are lost if the primary is lost.",
        schema: v.pipe(
          v.picklist(dataDurabilities, "is not a durability level"),
          v.description("required (writes wait while no standby is available) or preferred (writes continue)"),
        ),
        default: "required",
      },
    },
  },
  fastFailover: {
    text: "Whether the standbys replace a frozen or partitioned primary before its lease expires, which takes 3 to 5 s. With `false`, they wait for the lease, as in unpatched Patroni, which takes about 25 s. That also applies to the loss of the primary's host. With either value, a primary that crashes or is stopped is replaced at once, and commits are equally durable. Fast failover needs synchronous standbys, as in mode quorum or of a publisher; mode async always waits for the lease.",
    schema: booleanSchema,
    default: true,
  },
  parameters,
  resources: { text: "The resource limits of each node's container.", keys: resources },
  storage: { text: "Where the nodes keep their data.", keys: storage },
  tuning: {
    text: "`auto` derives PostgreSQL's memory, WAL, autovacuum, parallelism and planner parameters, and `shmSize`, from each node's `resources`. It also enables `pg_stat_statements` and the logging of slow statements. `parameters` take precedence. See [Tuning](../how-to/tuning.md).",
    schema: choice(["none", "auto"], "kind of tuning"),
    default: "none",
  },
  restart: {
    text: "Docker's restart policy for all containers of the cluster.",
    schema: choice(containerRestarts, "restart policy of Docker"),
    default: "unless-stopped",
  },
  rotation: {
    text: "Generation counters for rotating secrets. When a counter is incremented, the next `up` creates new secrets of that kind. The `rotate` command does both.",
    keys: {
      passwords: { text: "The generation of the passwords.", schema: generation, default: 1 },
      certificates: { text: "The generation of the cluster's certificate.", schema: generation, default: 1 },
      ca: { text: "The generation of the certificate authority (CA).", schema: generation, default: 1 },
      retiredCa: {
        text: "CAs up to this generation are no longer trusted. It must be `ca` - 1, or `ca` - 2 during a CA rotation.",
        schema: wholeNumber(0, 9998),
        default: 0,
      },
    },
  },
  certificates: {
    text: "The validity periods of the TLS certificates.",
    keys: {
      // The maximums stay far below the year 9999, the last that X.509 can express.
      days: {
        text: "The validity of the cluster's certificate, in days. Only `up` renews it.",
        schema: wholeNumber(1, 12_166),
        otherwise: "`caDays`",
      },
      caDays: {
        text: "The validity of the CA certificate, in days. If `days` is set, this must be at least three times as much.",
        schema: wholeNumber(3, 36_500),
        default: 3650,
      },
    },
  },
  baseBackup: {
    text: "Settings for the base backup that clones a node.",
    keys: {
      maxRate: {
        text: "The maximum transfer rate of a base backup, per second.",
        schema: size(32 * 1024, 2 ** 30, 1024, "32kB to 1024MB (per second): 20MB"),
        otherwise: "no limit",
      },
    },
  },
  subnet: {
    text: "The subnet of the cluster's Docker network. Set it if Docker's choice conflicts with a VPN, or if Docker's address pools are exhausted.",
    schema: subnetSchema,
    otherwise: "a free subnet, chosen automatically",
  },
  postgres: {
    text: "The major version of PostgreSQL. To change it on an existing cluster, use the `upgrade` command.",
    schema: version,
    default: defaultVersion,
  },
  updated: {
    text: "The date of the image's last package update. Changing it rebuilds the image and replaces the containers in a rolling update.",
    schema: dateSchema,
  },
} satisfies Keys;
