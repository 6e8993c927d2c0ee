import { type Address, findHost, isMultiHost } from "../../model/addresses.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { internalHostName, paths, proxyHostName } from "../../model/paths.ts";
import { UserError } from "../../util/userError.ts";

/** The connection string for a container in the cluster's network that has the CA file at /etc/postgres-cluster/ca.crt. */
export function containerConnectionString(
  { stack, owner, database }: ClusterPlan,
  password: string,
  host = `${proxyHostName(stack)}:5432`,
): string {
  const address = `${owner}:${encodeURIComponent(password)}@${host}`;
  return `postgresql://${address}/${database}?sslmode=verify-full&sslrootcert=${paths.clientCa}`;
}

/** The addresses at which clients connect, for messages. */
export const formatEndpoints = ({ hosts }: Pick<ClusterPlan, "hosts">, port: number): string =>
  hosts.map(({ address }) => `${address}:${port}`).join(", ");

/**
 * The connection URI for `port`, which the proxy publishes. It has one host, which every driver understands, unless the
 * cluster has several hosts and no `dnsName`: then it lists them all, which libpq and some other drivers understand.
 * For a single host, the URI is meant for clients on that host, and has its address.
 */
export function connectionString(
  plan: Pick<ClusterPlan, "hosts" | "dnsName" | "owner" | "database">,
  port: number,
  password: string,
  caFile: string,
): string {
  const { hosts, dnsName } = plan;
  const names = dnsName && isMultiHost(plan) ? [dnsName] : hosts.map(({ address }) => address);
  const uri = formatUri(
    plan,
    names.map((host) => ({ host, port })),
    password,
    caFile,
  );
  return isMultiHost(plan) ? `${uri}&${skipDeadHosts}` : uri;
}

/** So that a dead host does not delay the clients that try it first. libpq allows no less. */
const skipDeadHosts = "connect_timeout=2";

export function formatUri(
  { owner, database }: Pick<ClusterPlan, "owner" | "database">,
  addresses: readonly Address[],
  password: string,
  caFile: string,
): string {
  const hosts = addresses.map(({ host, port }) => `${host.includes(":") ? `[${host}]` : host}:${port}`);
  const query = `sslmode=verify-full&sslrootcert=${encodeURIComponent(caFile).replaceAll("%2F", "/")}`;
  return `postgresql://${owner}:${encodeURIComponent(password)}@${hosts.join(",")}/${database}?${query}`;
}

/** The addresses at which clients reach the nodes without the proxy. Empty without `directPort`. */
export const directEndpoints = ({ nodes, hosts }: ClusterPlan): (Address & { readonly node: string })[] =>
  nodes.flatMap(({ name, host, directPort }) =>
    directPort ? { node: name, host: findHost(hosts, host)!.address, port: directPort } : [],
  );

/**
 * The connection URI that lists the nodes themselves, among which the driver looks for the primary, or for a standby.
 * `container`: for a container in the cluster's network. That network reaches only the nodes on its own host by name.
 */
export function directConnectionString(
  plan: ClusterPlan,
  password: string,
  caFile: string,
  { readOnly = false, container = false } = {},
): string {
  const addresses = directEndpoints(plan).map((each) =>
    container && !isMultiHost(plan) ? { host: internalHostName(each.node), port: 5432 } : each,
  );
  if (addresses.length === 0) {
    throw new UserError(
      `Stack ${plan.stack} has no direct ports. Give each node in ${stackConfigPath(plan.stack)} a \`directPort\`, and run \`up\`.`,
    );
  }
  const uri = formatUri(plan, addresses, password, container ? paths.clientCa : caFile);
  return `${uri}&${skipDeadHosts}&target_session_attrs=${readOnly ? "prefer-standby" : "primary"}`;
}

/** The connection URI for clients that verify `serverCertificate` with the CAs of their system. */
export function publicConnectionString(plan: ClusterPlan, port: number, password: string): string {
  if (!plan.serverCertificate)
    throw new UserError(
      `Stack ${plan.stack} has no certificate of your own. Add \`serverCertificate\` to ${stackConfigPath(plan.stack)}, and run \`up\`.`,
    );
  const uri = formatUri(plan, [{ host: plan.serverCertificate.name, port }], password, "system");
  return isMultiHost(plan) ? `${uri}&${skipDeadHosts}` : uri;
}
