import { keepalive, type ProxyOptions, renderHaproxy } from "../../cluster/config/haproxy.ts";
import { authUser } from "../../cluster/config/patroni.ts";
import { defaultParameters } from "../../cluster/config/settings.ts";
import { allHosts, isMultiHost } from "../../model/addresses.ts";
import { type Listener, loginsOf } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { parseNumber } from "../../model/keys/parameters.ts";
import { paths } from "../../model/paths.ts";
import { findParameter } from "../../model/postgres/versions.ts";

/** PgBouncer's port inside the cluster's network. */
export const poolPort = 6432;

/** How long a client waits for a server connection. */
const waitTimeoutSeconds = 120;

/** PgBouncer runs this query before each login. runtime.ts creates the function. */
const authQuery = "SELECT name, secret FROM postgres_cluster.secret_of($1)";

/** Lists every role, also one without a limit, because PgBouncer keeps the old settings of a role that a reload no longer lists. */
function renderUsers(spec: PoolerInputs): string {
  const lines = poolerRoles(spec).map((name) => {
    const limit = roleConnectionLimit(spec.roles.find((role) => role.name === name)?.connectionLimit, allHosts(spec));
    return `${name} = max_user_connections=${limit}${spec.pooling!.sessionRoles?.includes(name) ? " pool_mode=session" : ""}\n`;
  });
  return `[users]\n${authUser} = pool_size=${authConnections}\n${lines.join("")}`;
}

type PoolerInputs = LimitInputs & Pick<ClusterSpec, "database" | "databases" | "roles" | "pooling" | "allow">;

/** The declared roles that can log in through the pooler. */
export const poolerRoles = (spec: PoolerInputs): string[] => [spec.database, ...loginsOf(spec).map(({ name }) => name)];

/** Renders pgbouncer.ini. PgBouncer passes each client's SCRAM authentication through, so neither it nor the server stores a password. */
export function renderPgbouncer(spec: PoolerInputs): string {
  const { ca, certificate } = paths;
  const settings = {
    listen_addr: "*",
    listen_port: poolPort,
    unix_socket_dir: paths.socketDirectory,
    // The container writes this file from `allow.list`.
    ...(spec.allow ? { auth_type: "hba", auth_hba_file: "/tmp/pgbouncer_hba.conf" } : { auth_type: "scram-sha-256" }),
    auth_user: authUser,
    auth_dbname: "postgres",
    auth_query: authQuery,
    pool_mode: spec.pooling!.mode ?? "transaction",
    ...(spec.pooling!.resetSession && { server_reset_query_always: 1 }),
    default_pool_size: Math.min(spec.pooling!.size, poolerConnectionLimit(spec)),
    max_client_conn: 10_000,
    // Every JDBC driver sends this parameter, and current servers already behave as it requests.
    ignore_startup_parameters: "extra_float_digits",
    client_tls_sslmode: "require",
    client_tls_cert_file: certificate,
    client_tls_key_file: certificate,
    server_tls_sslmode: "verify-full",
    server_tls_ca_file: ca,
    server_tls_cert_file: certificate,
    server_tls_key_file: certificate,
    // Without a primary, clients wait, …
    query_wait_timeout: waitTimeoutSeconds,
    client_login_timeout: waitTimeoutSeconds,
    server_connect_timeout: 2 * waitTimeoutSeconds,
    // … and no longer than necessary.
    server_login_retry: 0.1,
    // Bounds how long a locked-out role keeps its connections, and how long statements prepared before a migration fail: at most twice this
    // many seconds, because the connections do not all end at once.
    server_lifetime: 60,
    server_idle_timeout: 60,
    // A client that has vanished is detected after a minute, and its transaction ends.
    tcp_keepidle: keepalive.idle,
    tcp_keepintvl: keepalive.interval,
    tcp_keepcnt: keepalive.count,
    log_connections: spec.allow ? 1 : 0,
    log_disconnections: 0,
    log_stats: 0,
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name} = ${value}\n`);
  return `[databases]\n* = host=127.0.0.1 port=5432\n${renderUsers(spec)}[pgbouncer]\n${lines.join("")}`;
}

/**
 * The HAProxy frontend that PgBouncer connects to. PgBouncer rejects clients once a server login has failed, so HAProxy keeps it waiting
 * instead, for longer than PgBouncer's own timeouts.
 */
const poolerFrontend = (maxConnections: number): ProxyOptions => ({
  address: "127.0.0.1",
  wait: "1h",
  accept: "10s",
  // Transactions get ten seconds to finish on a primary that is stopping.
  scripts: ` 20\n  lua-load /usr/local/share/pool.lua ${maxConnections}`,
  // `await-server` sends a cancel request to all standbys, since any of them may be running the query.
  rules: (role) =>
    [
      ...(role === "standby" ? ["tcp-request content lua.await-server"] : []),
      `tcp-request content lua.await-${role}`,
      "use_backend new-worker if { var(txn.to_new_worker) -m found }",
    ].join("\n  "),
});

/** After a reload, the old worker forwards its waiting logins to the new one, which has taken over the port. */
const newWorkerBackend = `
backend new-worker
  timeout server 1h
  server new-worker 127.0.0.1:5432
`;

/** Renders the pooler's own route to the nodes with `role`. The pooler must not depend on the proxy, which updates replace. */
export const renderPoolProxy = (
  spec: LimitInputs & { readonly listeners: readonly Listener[] },
  at: Parameters<typeof renderHaproxy>[1],
  role: Listener["role"],
): string => {
  const listeners = spec.listeners.filter(({ name }) => name === role).map((each) => ({ ...each, internal: 5432 }));
  return renderHaproxy(listeners, at, poolerFrontend(poolerConnectionLimit(spec))) + newWorkerBackend;
};

type LimitInputs = Pick<ClusterSpec, "parameters" | "hosts" | "clientHosts" | "postgres">;

/** Connections per pooler for `auth_query`: one handles hundreds of logins a second, and the other may be reconnecting. */
const authConnections = 2;

/**
 * Returns how many connections to the primary each host's pooler may use for clients, across all databases and roles. The pooler's HAProxy
 * enforces the limit. A quarter of the server's connections, at least seven, is left for direct clients, backups and the cluster.
 */
export function poolerConnectionLimit({ parameters, ...spec }: LimitInputs): number {
  const setting = (name: string) =>
    parseNumber(parameters[name] ?? defaultParameters[name] ?? findParameter(spec, name)!.boot)!;
  const available =
    setting("max_connections") - setting("superuser_reserved_connections") - setting("reserved_connections");
  const shared = available - Math.max(7, Math.ceil(available / 4));
  return Math.max(1, Math.floor(shared / allHosts(spec).length) - authConnections);
}

/**
 * Returns each pooler's share of a role's connection limit; 0 for no limit. The server would refuse a connection beyond the limit, and
 * PgBouncer would then reject clients.
 */
const roleConnectionLimit = (limit = 0, hosts: ClusterSpec["hosts"]): number =>
  limit && Math.max(1, Math.floor(limit / hosts.length));

/** Returns a note if `pooling.size` exceeds the connections that a pooler may use. */
export function describeShortage(spec: LimitInputs & Pick<ClusterSpec, "pooling">): string | undefined {
  const maxConnections = poolerConnectionLimit(spec);
  if (!spec.pooling || spec.pooling.size <= maxConnections) return undefined;
  const pooler = isMultiHost(spec) ? "each host's pooler" : "the pooler";
  return `pooling.size is ${spec.pooling.size}, but ${pooler} may only use ${maxConnections} of the server's connections; raise max_connections to allow more`;
}
