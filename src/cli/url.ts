import { caFileOf } from "../cluster/pki/caFile.ts";
import {
  connectionString,
  containerConnectionString,
  directConnectionString,
  publicConnectionString,
} from "../cluster/proxy/connectionString.ts";
import { chooseLogin, type LoginOptions } from "../cluster/proxy/login.ts";
import { allHosts, describeAllowedHosts, findHost } from "../model/addresses.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { stackConfigPath } from "../model/clusterSpec.ts";
import { proxyHostName } from "../model/paths.ts";
import { features } from "../plan/features.ts";
import { type AppliedCluster, appliedCluster, prepareApplied } from "../reconcile/appliedCluster.ts";
import { writeStdout } from "../util/output.ts";
import { UserError } from "../util/userError.ts";

export interface UrlOptions extends LoginOptions {
  readonly stack: string;
  readonly pooled?: boolean;
  /** To the nodes themselves, without the proxy. */
  readonly direct?: boolean;
  /** By the name of `serverCertificate`. */
  readonly public?: boolean;
  /** For an application on this host. */
  readonly host?: string;
  readonly readOnly?: boolean;
  /** For a container in the cluster's network, instead of a client on this machine. */
  readonly container?: boolean;
}

/** Prints a connection string with its password, and nothing else. */
export async function url(options: UrlOptions): Promise<number> {
  const prepared = await prepareApplied(options.stack, { quiet: true });
  const applied = await appliedCluster(prepared, options.stack);
  const { role: owner, database, password } = chooseLogin(applied, options);
  const plan = { ...applied.plan, owner, database };
  const { port, inside } = endpointOf(applied, options);
  const caFile = caFileOf(options.stack, prepared.project);
  const address = options.host && addressOnHost(plan, options.host);
  const render = () => {
    if (options.direct) return directConnectionString(plan, password, caFile, options);
    if (options.public) return publicConnectionString(plan, port, password);
    if (options.container) return containerConnectionString(plan, password, inside);
    if (address) return containerConnectionString(plan, password, `${address}:${port}`);
    return connectionString(plan, port, password, caFile);
  };
  writeStdout(`${render()}\n`);
  return 0;
}

function addressOnHost(plan: ClusterPlan, name: string): string {
  const host = findHost(allHosts(plan), name);
  if (!host)
    throw new UserError(`${plan.stack} has no host ${name}. --host takes: ${describeAllowedHosts(allHosts(plan))}.`);
  return host.role === "client" ? "127.0.0.1" : host.address;
}

/** The published port, and the address within the cluster's network. */
function endpointOf(
  { spec, plan }: AppliedCluster,
  { pooled, readOnly }: UrlOptions,
): { port: number; inside: string } {
  if (pooled) {
    const pool = features
      .flatMap((each) => each.endpoints?.(spec) ?? [])
      .find(({ name }) => name === (readOnly ? "pooledReadOnly" : "pooled"));
    if (pool !== undefined) return pool;
    if (plan.pooling) {
      throw new UserError(
        `Stack ${plan.stack} has no pool for its standbys. Add \`readOnlyPort\` to \`pooling\` in ${stackConfigPath(plan.stack)}, and run \`up\`.`,
      );
    }
    throw new UserError(
      `Stack ${plan.stack} has no pool. Add \`postgres-cluster:pooling: { port: ${plan.port + 2} }\` to ${stackConfigPath(plan.stack)}, and run \`up\`.`,
    );
  }
  const port = readOnly ? plan.readOnlyPort : plan.port;
  const { internal } = plan.listeners.find(({ external }) => external === port)!;
  return { port, inside: `${proxyHostName(plan.stack)}:${internal}` };
}
