import { containerOf } from "../docker/clusterContainers.ts";
import { Shell } from "../docker/shell.ts";
import { serviceAddress } from "../model/addresses.ts";
import { type ClusterPlan, type ContainerPlan, containersWithRole } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";
import { type ArbiterState, type FastFailoverState, type NoAnswer, noAnswer, type Reading } from "./evidence.ts";

export const isArbiterHealthy = (arbiter: ArbiterState | NoAnswer): boolean =>
  !("noAnswer" in arbiter) && arbiter.etcdFault === undefined;

/**
 * The sentinel keeps a node's liveness file open for as long as it monitors that node. Arguments: the nodes on the
 * arbiter's own host, a dash, then the addresses of all nodes, such as `pg-1=pg-1.cluster.internal/8009`.
 */
const arbiterScript = `
curl -sS -m 3 --cacert ${paths.ca} --cert ${paths.certificate} https://localhost:2379/health 2>&1; echo
while [ "$1" != - ]; do flock -n ${paths.alive}/$1 true || echo "alive $1"; shift; done; shift
for node; do
  { timeout 3 bash -c ": > /dev/tcp/\${node#*=}" 2>&-; [ $? = 124 ] && echo "unreachable \${node%%=*}"; } &
done; wait
ls -l /proc/1/fd | sed -n 's|.* -> ${paths.alive}/|watched |p'`;

/** Combines the state of all arbiters. etcd is healthy if any member is, because a healthy member has a quorum. */
export async function readArbiter(plan: ClusterPlan): Promise<ArbiterState | NoAnswer> {
  const results = await Promise.all(containersWithRole(plan, "arbiter").map((each) => readOneArbiter(plan, each)));
  const states = results.filter((each): each is ArbiterState => !("noAnswer" in each));
  if (states.length === 0) return results[0]!;
  return {
    etcdFault: states.some(isArbiterHealthy) ? undefined : states[0]!.etcdFault,
    memberFaults: Object.assign({}, ...states.map(({ memberFaults }) => memberFaults)),
    alive: states.flatMap(({ alive }) => alive),
    watched: states.flatMap(({ watched }) => watched),
    unreachable: plan.nodes
      .map(({ name }) => name)
      .filter((name) => states.every(({ unreachable }) => unreachable?.includes(name))),
  };
}

async function readOneArbiter(plan: ClusterPlan, { name, host }: ContainerPlan): Promise<ArbiterState | NoAnswer> {
  const localNodes = plan.nodes.filter((node) => node.host === host).map((node) => node.name);
  const addresses = plan.nodes.map((node) => {
    // The role port expects no TLS handshake. On its API port, Patroni would log an error with a page of details.
    const address = serviceAddress(plan.hosts, node, "role");
    return `${node.name}=${address.host}/${address.port}`;
  });
  try {
    const { stdout } = await Shell.in(containerOf(plan, name)).run(arbiterScript, ...localNodes, "-", ...addresses);
    const [health = "", ...lines] = stdout.trimEnd().split("\n");
    const nodesMarked = (word: string) =>
      lines.filter((line) => line.startsWith(word)).map((line) => line.slice(word.length));
    return {
      ...(!health.includes('"health":"true"') && { etcdFault: health, memberFaults: { [name]: health } }),
      alive: nodesMarked("alive "),
      watched: nodesMarked("watched "),
      unreachable: nodesMarked("unreachable "),
    };
  } catch (error) {
    return noAnswer(error);
  }
}

const fastFailoverScript = `curl -s --max-time 5 --cacert ${paths.ca} --cert ${paths.certificate} https://localhost:8008/succession; echo
stat --format %Z ${paths.ca} ${paths.certificate}`;

export async function readFastFailover(plan: ClusterPlan, node: string): Promise<Reading<FastFailoverState>> {
  const { stdout } = await Shell.in(containerOf(plan, node)).run(fastFailoverScript);
  const [response = "", ...times] = stdout.trimEnd().split("\n");
  return response === ""
    ? { noAnswer: "Patroni did not respond within 5 s" }
    : parseFastFailover(response, times.map(Number));
}

/**
 * The Patroni of an earlier release answers an unknown path with its status, which has no `etcd_fault`. `changedAt`:
 * when the certificate files were changed, in seconds since the epoch.
 */
export function parseFastFailover(response: string, changedAt: readonly number[]): FastFailoverState {
  const { etcd_fault: fault } = JSON.parse(response);
  if (fault === undefined) return { replacedAt: Math.max(...changedAt) * 1000 };
  return fault === null ? {} : { etcdFault: fault };
}
