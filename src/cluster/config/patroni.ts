import { type Address, allHosts, hostAndPort, isMultiHost, type Service } from "../../model/addresses.ts";
import type { ClusterSpec, NodeSpec } from "../../model/clusterSpec.ts";
import { allowedNetworks } from "../../model/guarantees.ts";
import { paths } from "../../model/paths.ts";
import { delegatePrefix } from "../../postgres/delegates.ts";
import { asYaml } from "../../util/yaml.ts";

/** Patroni's local configuration, the same on every node. The dynamic configuration cannot override it. */
export function renderPatroni(spec: ClusterSpec, arbiters: readonly Address[], logins: readonly string[]): string {
  const { database, backups, baseBackupMaxRate, hosts, nodes, allow, maxLag } = spec;
  const clientPoolers = hasClientPoolers(spec) ? spec.clientHosts!.map(({ address }) => `${address}/32`) : [];
  const upgrading = nodes.some(({ postgres }) => postgres !== undefined) ? [upgradeRole] : [];
  // Without direct ports, clients reach a node only through a proxy or a pooler, never at its port for other hosts.
  const directClients = allow && nodes.some(({ directPort }) => directPort) ? allow : [];
  const internal = ["samenet", ...(isMultiHost({ hosts }) ? hosts.map(({ address }) => `${address}/32`) : [])];
  const { ca, certificate } = paths;
  const client = { sslmode: "verify-full", sslrootcert: ca, sslcert: certificate, sslkey: certificate };
  return asYaml({
    restapi: {
      listen: "0.0.0.0:8008",
      certfile: certificate,
      keyfile: certificate,
      cafile: ca,
      verify_client: "required",
    },
    ctl: { cacert: ca, certfile: certificate, keyfile: certificate },
    etcd3: {
      hosts: arbiters.map(hostAndPort),
      protocol: "https",
      cacert: ca,
      cert: certificate,
      key: certificate,
    },
    watchdog: { mode: "off" },
    // Fast failover, with synchronous replication only: standbys detach from a primary that has not responded for this
    // many seconds. Nodes of earlier releases read this file during a rolling update, so the key keeps its name.
    succession: { silence: 2, ...(spec.fastFailover === false && { enabled: false }) },
    ...(maxLag && { max_lag: maxLag }),
    // Nodes report their role only to the proxies of these hosts.
    ...(isMultiHost({ hosts }) && { host_addresses: allHosts(spec).map(({ address }) => address) }),
    bootstrap: {
      initdb: [
        "data-checksums",
        { encoding: "UTF8" },
        { locale: "C.UTF-8" },
        // As in the official image. C.UTF-8 alone would choose `simple`, which finds fewer words.
        { "text-search-config": "english" },
        { "auth-local": "peer" },
        { "auth-host": "scram-sha-256" },
      ],
    },
    postgresql: {
      listen: "0.0.0.0:5432",
      data_dir: paths.data,
      bin_name: { postgres: "/usr/local/bin/postgres-alive", pg_rewind: "/usr/local/bin/rewind" },
      pgpass: "/tmp/pgpass",
      use_unix_socket: true,
      use_unix_socket_repl: true,
      authentication: {
        superuser: { username: "postgres" },
        // By certificate: there is no password to keep, to leak or to rotate.
        replication: { username: "replicator", ...client },
        rewind: { username: "rewind", ...client },
      },
      create_replica_methods: ["clone"],
      // Patroni passes every other key to the command as an option.
      clone: {
        command: "/usr/local/bin/clone",
        ...(baseBackupMaxRate && { "max-rate": `${Math.floor(baseBackupMaxRate / 1024)}k` }),
        // Clone from a backup, unless the repository is remote or cloning is rate-limited.
        ...(backups && !backups.repository.s3 && !baseBackupMaxRate && { "from-backup": "yes" }),
      },
      remove_data_directory_on_rewind_failure: true,
      parameters: { ...fixedParameters, ...(hasClientPoolers(spec) && { ssl_ca_file: paths.loginCas }) },
      pg_hba: [
        ...clientPoolers.map((from) => `hostssl postgres ${authUser} ${from} cert map=client`),
        // The temporary roles that load a restored database, or an upgrade's copy. Their owners may have no access to it.
        ...(upgrading.length > 0 ? internal : ["127.0.0.1/32"]).map(
          (from) => `hostssl all /^${delegatePrefix} ${from} scram-sha-256`,
        ),
        ...accessRules(
          database,
          internal,
          [...logins.map((role) => ["postgres", role] as const), ...upgrading.map((role) => ["all", role] as const)],
          allow ? ["samenet", ...allowedNetworks({ ...spec, allow: directClients })] : ["all"],
        ),
      ],
      pg_ident: [
        "node postgres replicator",
        "node node replicator",
        "node node rewind",
        "node node subscriber",
        "node node backup",
        ...[...logins, ...upgrading].map((role) => `node node ${role}`),
        ...(hasClientPoolers(spec) ? [`client ${clientPoolerName} ${authUser}`] : []),
      ],
    },
  });
}

/** PgBouncer's `auth_user`. This role may only look up password verifiers. */
export const authUser = "postgres_cluster_pool";

/** The common name in the certificate with which the poolers of client hosts log in: see ADR 0096. */
export const clientPoolerName = "client-pooler";

export const hasClientPoolers = ({ clientHosts, pooling }: ClusterSpec): boolean => Boolean(clientHosts && pooling);

/** The role with which the nodes of an upgrade read the cluster that they replicate from. It exists only during the upgrade. */
export const upgradeRole = "postgres_cluster_upgrade";

const fixedParameters = {
  unix_socket_directories: paths.socketDirectory,
  ssl: "on",
  ssl_cert_file: paths.certificate,
  ssl_key_file: paths.certificate,
  ssl_ca_file: paths.ca,
  password_encryption: "scram-sha-256",
  logging_collector: "off",
};

/**
 * The group of roles that may log in to certain databases only. Membership is stored in the database, so it outlasts a
 * role's declaration.
 */
export const limitedGroup = "postgres_cluster_limited";

/**
 * pg_hba.conf; the first matching line applies. `internal`: the networks from which nodes log in with the cluster's
 * certificate, which are `samenet` and the other hosts. `logins`: further roles that log in that way, each with its
 * database. `clients`: the networks from which roles log in with a password. No superuser can log in over the network,
 * except while one cluster copies another for an upgrade.
 */
function accessRules(
  database: string,
  internal: readonly string[],
  logins: readonly (readonly [to: string, role: string])[],
  clients: readonly string[],
): string[] {
  const application = `"${database}"`;
  const fromNodes = (to: string) => internal.map((from) => `hostssl ${to} ${from} cert map=node`);
  const fromClients = (to: string) => clients.map((from) => `hostssl ${to} ${from} scram-sha-256`);
  return [
    "local all,replication postgres peer",
    // Patroni queries its own server for the timeline, as the operating system user postgres.
    "local replication replicator peer map=node",
    "local all all reject",
    "hostnossl all all all reject",
    "hostssl all postgres all reject",
    ...fromNodes("replication replicator"),
    // Standbys connect to a database to synchronise the primary's logical slots.
    ...fromNodes("postgres replicator"),
    ...fromNodes("postgres rewind"),
    ...fromNodes(`${application} subscriber`),
    // The backup role counts rows for the restore test.
    ...fromNodes("all backup"),
    "hostssl all replicator,rewind,subscriber,backup all reject",
    ...logins.flatMap(([to, role]) => [...fromNodes(`${to} ${role}`), `hostssl all ${role} all reject`]),
    ...fromClients(`postgres,${application} monitor`),
    // Declared roles are members of the databases' owners, without their rights.
    ...fromClients(`samerole +${limitedGroup}`),
    `hostssl all +${limitedGroup} all reject`,
    "hostssl template0,template1 all all reject",
    // Includes databases that applications create themselves.
    ...fromClients("all all"),
  ];
}

/** A parameter that shows clients which node they have reached. Addresses are not unique across several hosts. */
export const nodeNameParameter = "postgres_cluster.node";
/** SQL that identifies the server: by `nodeNameParameter`, or by its address in a single-host cluster. */
export const serverIdentitySql = `coalesce(current_setting('${nodeNameParameter}', true), host(inet_server_addr()))`;

/** A node's own configuration, which Patroni merges with `patroni.yml`. `arbiters`: only with several hosts, nearest first. */
export function renderNode(
  { name, parameters, postgres }: NodeSpec,
  scope: string,
  stanza: string,
  at: (name: string, service: Service) => Address,
  arbiters?: readonly Address[],
): string {
  const own = { ...parameters, ...(arbiters && { [nodeNameParameter]: name }) };
  return asYaml({
    name,
    scope,
    // Marks a node that a major upgrade has added: it gets no clients until the cutover. Earlier releases read this key too.
    ...(postgres && { follows: true }),
    ...(arbiters && { etcd3: { hosts: arbiters.map(hostAndPort) } }),
    restapi: { connect_address: hostAndPort(at(name, "patroni")) },
    postgresql: {
      connect_address: hostAndPort(at(name, "postgres")),
      clone: { stanza },
      ...(postgres && { bin_name: { initdb: "/usr/local/bin/initdb-ahead" } }),
      ...(Object.keys(own).length > 0 && { parameters: own }),
    },
  });
}

/** The declared nodes of each scope. The bootstrap election needs this list when etcd has lost its data. */
export function renderMembers(nodes: readonly { readonly name: string; readonly scope: string }[]): string {
  const scopes = [...Map.groupBy(nodes, ({ scope }) => scope)];
  return `${JSON.stringify(Object.fromEntries(scopes.map(([scope, members]) => [scope, members.map(({ name }) => name).sort()])))}\n`;
}
