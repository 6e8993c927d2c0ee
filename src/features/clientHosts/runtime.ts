import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { containerOf, engineOf, findPingError } from "../../docker/clusterContainers.ts";
import { Shell } from "../../docker/shell.ts";
import { type ClusterPlan, type ContainerPlan, clientScope } from "../../model/clusterPlan.ts";
import { type Finding, fail, needing, note, pass, streamingTo, unknown, upRepairs } from "../../model/finding.ts";
import { paths } from "../../model/paths.ts";
import { readDeployments } from "../../observe/deployment.ts";
import { type Deployment, type Evidence, noAnswer, type Reading } from "../../observe/evidence.ts";
import { logsCommand } from "../../util/commandLine.ts";

interface ClientHostState {
  readonly unreachable?: string;
  readonly stopped?: readonly string[];
  /** By container: why applications cannot connect there. */
  readonly errors?: readonly (readonly [container: string, error: string])[];
  readonly deployment?: Reading<Deployment>;
}

declare module "../../observe/evidence.ts" {
  interface Evidence {
    readonly clientHosts?: Readonly<Record<string, Reading<ClientHostState>>>;
  }
}

export const clientHosts: RuntimeFeature = {
  async observe(plan) {
    if (!plan.clientHosts) return {};
    const states = plan.clientHosts.map(async ({ name }) => [name, await readHost(plan, name!).catch(noAnswer)]);
    return { clientHosts: Object.fromEntries(await Promise.all(states)) };
  },
  examine: (evidence) =>
    Object.entries(evidence.clientHosts ?? {}).map(([host, state]) => examineHost(evidence, host, state)),
};

async function readHost(plan: ClusterPlan, host: string): Promise<ClientHostState> {
  const unreachable = await findPingError(engineOf(plan, host));
  if (unreachable) return { unreachable };
  const containers = plan.clientContainers!.filter((each) => each.host === host);
  const inspected = await Promise.all(containers.map(({ name }) => containerOf(plan, name).inspect()));
  const stopped = containers.filter((_, index) => inspected[index]?.State.Status !== "running");
  if (stopped.length > 0) return { stopped: stopped.map(({ name }) => name) };
  const usable = containers.filter(({ role }) => role !== "pool-ro" || plan.pooling?.readOnlyPort);
  const [deployments, ...errors] = await Promise.all([
    readDeployments({ ...plan, containers }),
    ...usable.map(async (each) => [each.name, await findConnectionError(plan, each)] as const),
  ]);
  return { deployment: Object.values(deployments)[0]!, errors: errors.filter(([, error]) => error !== "") };
}

/** Connects as far as the request for a password, which is never sent to a client host. Empty if that works. */
async function findConnectionError(plan: ClusterPlan, { name, ports }: ContainerPlan): Promise<string> {
  const server = `host=127.0.0.1 port=${ports[0]!.internal} sslmode=verify-full sslrootcert=${paths.ca} connect_timeout=5`;
  // With `allow`, the container refuses its own loopback address.
  const script = `psql -Xwc "" "$1 hostaddr=$(hostname -I | cut -d' ' -f1)"`;
  const { exitCode, stderr } = await Shell.in(containerOf(plan, name)).run(script, `${server} user=${plan.owner}`);
  if (stderr.includes("no password supplied")) return "";
  return stderr.trim().split("\n")[0] || `no password was asked for, and psql ended with exit code ${exitCode}`;
}

function examineHost(evidence: Evidence, host: string, state: Reading<ClientHostState>): Finding {
  const { plan } = evidence;
  if ("noAnswer" in state)
    return unknown("client-host", state.noAnswer, logsCommand(plan.stack, `proxy-${host}`), host);
  const { unreachable, stopped, errors = [], deployment } = state;
  if (unreachable) {
    const remedy = "start the host and its Docker Engine, or remove it from `hosts`. The database does not need it";
    return note("client-host", `its Docker Engine is unreachable: ${unreachable}`, remedy, host);
  }
  if (stopped) return fail("client-host", `not running: ${stopped.join(", ")}`, upRepairs(plan), host);
  if (deployment && "noAnswer" in deployment)
    return unknown("client-host", `its files cannot be read: ${deployment.noAnswer}`, upRepairs(plan), host);
  const outdated = deployment && describeOutdatedFiles(evidence, deployment);
  const [[container, error] = []] = errors;
  if (outdated) {
    const lockout = container ? `applications cannot connect to ${container} (${error}), and ` : "";
    return fail("client-host", lockout + outdated, upRepairs(plan), host);
  }
  if (!container) return pass("client-host", `applications can connect at 127.0.0.1:${plan.port}`, host);
  const remedy = `the host must reach the database hosts at \`internalPorts\`, from its declared \`address\`. The log has more: ${logsCommand(plan.stack, container)}`;
  const standbys = container.startsWith("pool-ro-") ? clientScope(plan).nodes.flatMap(streamingTo) : [];
  const finding = fail("client-host", `applications cannot connect to ${container}: ${error}`, remedy, host);
  return needing(finding, "writes", "databases", ...standbys);
}

/** Compares the files that are the same on all hosts. The time tells repeated faults apart, as in `examineDeployments`. */
function describeOutdatedFiles({ deployments = {} }: Evidence, own: Deployment): string | undefined {
  const others = Object.values(deployments).flatMap((each) => ("noAnswer" in each ? [] : each));
  const [newest = own] = others.toSorted((a, b) => b.writtenAt - a.writtenAt);
  const shared = Object.keys(own.checksums).filter((path) => !/\.(pem|ini)$/.test(path));
  const files = [...own.damaged, ...shared.filter((path) => own.checksums[path] !== newest.checksums[path])];
  if (files.length === 0) return undefined;
  return `its files of ${new Date(own.writtenAt).toISOString()} are outdated or damaged: ${files.join(", ")}`;
}
