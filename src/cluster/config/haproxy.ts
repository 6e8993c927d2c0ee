import { type Address, hostAndPort, type Service } from "../../model/addresses.ts";
import type { ClusterPlan, Listener } from "../../model/clusterPlan.ts";
import { haproxyMetricsPort } from "../../model/containers.ts";
import { internalHostName } from "../../model/paths.ts";

type At = (name: string, service: Service) => Address;
/** How a proxy accepts connections, and holds them while no server is up. */
export interface ProxyOptions {
  readonly address: string;
  /** How long a connection may wait for a server, and how long a server may take to accept it. */
  readonly wait: string;
  readonly accept: string;
  /** The arguments of `sessions.lua`, followed by any further lines for the `global` section. */
  readonly scripts: string;
  readonly rules: (role: Listener["role"]) => string;
  /**
   * Whether waiting connections poll the nodes themselves, so that health checks need not poll standbys for a promotion
   * as often.
   */
  readonly seeksPrimary?: true;
}

/** TCP keepalive, in seconds: a peer that has vanished is detected after a minute. PostgreSQL itself only sees the proxy. */
export const keepalive = { idle: 30, interval: 10, count: 3 };

const forClients: ProxyOptions = {
  address: "",
  wait: "6s",
  accept: "2s",
  scripts: "",
  // The script always runs for standbys, because it also routes cancel requests, and any standby may be running the query.
  rules: (role) => `tcp-request content lua.await-server${role === "standby" ? "" : " unless { nbsrv eq 1 }"}`,
  seeksPrimary: true,
};

/**
 * The options of the clients' proxy with an allow-list. Every connection is then logged, with the address and port that
 * `pg_stat_activity` shows for it.
 */
export const allowingOnly = (networks: readonly string[]): ProxyOptions => ({
  ...forClients,
  scripts: "\n  lua-load /usr/local/share/local_networks.lua",
  rules: (role) =>
    [
      "log stdout format raw daemon",
      "option logasap",
      'log-format "client %ci:%cp %[var(txn.verdict,accepted)] at %b; server %s sees %bi:%bp"',
      ...networks.map((network) => `acl allowed src ${network}`),
      "acl allowed lua.from-local-network -m int eq 1",
      "tcp-request content set-var(txn.verdict) str(refused) unless allowed",
      "tcp-request content reject unless allowed",
      forClients.rules(role),
    ].join("\n  "),
});

/**
 * HAProxy passes TLS through, and checks each node's role on its role port. Names are resolved continuously, because a
 * replaced container has a new address. A dead server's last address is kept, or connections at that moment would hang.
 * Docker may reassign that address to another node meanwhile, so each node also reports its name.
 *
 * `at`: the nodes' fixed addresses in a cluster with several hosts.
 */
export function renderHaproxy(listeners: readonly Listener[], at?: At, options: ProxyOptions = forClients): string {
  const server = (node: string) =>
    at
      ? `  ${serverLine(node, at(node, "postgres"))}port ${at(node, "role").port}\n`
      : `  server ${node} ${internalHostName(node)}:5432\n`;
  const downInterval = (listener: string) => (options.seeksPrimary && listener === "primary" ? " downinter 500ms" : "");
  const section = ({ name, internal, role, nodes, remoteHosts }: Listener) => `
listen ${name}
  bind ${options.address}:${internal}
  balance leastconn
  tcp-request inspect-delay ${options.wait}
  ${options.rules(role)}${role === "standby" ? confirmStandby : ""}
  option tcp-check
  # A node of an earlier version says only its role, until \`up\` has replaced it.
  tcp-check expect rstring '^${role}( (${nodes.join("|")}))?$'
  # Twice, because a busy machine answers late.
  default-server check ${at ? "" : "port 8009 "}inter ${role === "primary" ? "100ms" : "500ms"} fastinter 50ms${downInterval(name)} fall 2 rise 1
${at ? "" : "  default-server resolvers docker resolve-prefer ipv4 init-addr last,libc,none\n"}${nodes.map((node) => asBackupOn(remoteHosts?.[node], server(node))).join("")}`;
  return `global
  lua-load /usr/local/share/sessions.lua${options.scripts}
  # Where that asks which servers are up.
  stats socket /tmp/haproxy.sock mode 600 level user
  # Bounds what HAProxy would reserve where the limit is high; it takes no more than it may.
  fd-hard-limit 20000
defaults
  mode tcp
  option redispatch 1
  retries 10
  timeout connect 200ms
  timeout queue 2s
  timeout check 1s
  timeout client ${options.wait}
  # Until the server has accepted. Without it, a connection to a server that dies in that moment would stay open for ever.
  timeout server ${options.accept}
  # From then on.
  timeout tunnel 7d
${["cli", "srv"].map((side) => `  option ${side}tcpka\n${keepaliveOf(side)}`).join("")}${at ? "" : resolvers}${listeners.map(section).join("")}`;
}

/** The start of the line by which a proxy on one of several hosts reaches a node. */
export const serverLine = (node: string, address: Address): string => `server ${node} ${hostAndPort(address)} `;

/** An earlier release's image lacks the action, and reads this file until `up` has replaced its container. */
const confirmStandby = `
.if defined(CONFIRMS_STANDBYS)
  timeout server 10s
  tcp-response inspect-delay 10s
  tcp-response content lua.confirm-standby if { res.len gt 0 }
  tcp-response content reject unless { var(txn.is_standby) -m found }
.endif`;

/** Marks a `server` line as a backup in the proxies and read-only poolers of `hosts`. All hosts have the same file. */
function asBackupOn(hosts: readonly string[] | undefined, line: string): string {
  if (!hosts) return line;
  const conditions = hosts.flatMap((host) =>
    ["proxy", "pool-ro"].map((role) => `streq("$HOSTNAME",${internalHostName(`${role}-${host}`)})`),
  );
  return `.if ${conditions.join("||")}\n${line.trimEnd()} backup\n.else\n${line}.endif\n`;
}

const keepaliveOf = (side: string) =>
  `  ${side}tcpka-idle ${keepalive.idle}s\n  ${side}tcpka-intvl ${keepalive.interval}s\n  ${side}tcpka-cnt ${keepalive.count}\n`;

const resolvers = `resolvers docker
  nameserver dns 127.0.0.11:53
  timeout resolve 1s
  timeout retry 200ms
  hold valid 1s
${["nx", "other", "refused", "timeout"].map((state) => `  hold ${state} 1h\n`).join("")}`;

const metrics = `
frontend metrics
  mode http
  bind :${haproxyMetricsPort}
  http-request use-service prometheus-exporter
`;

/** The proxy's configuration with a Prometheus endpoint added, which shows the proxy's load and that it is up. */
export function withMetrics(files: ClusterPlan["files"]): ClusterPlan["files"] {
  const text = files["haproxy.cfg"];
  return text === undefined ? {} : { "haproxy.cfg": text.includes(metrics) ? text : text + metrics };
}
