import { hostAndPort, isSpread, reach } from "../core/addresses.ts";
import { logsCommand, runUp } from "../core/command.ts";
import { paths } from "../core/paths.ts";
import { type ClusterPlan, type ContainerPlan, docker, planOf, withRole } from "../core/plan.ts";
import { type Evidence, type NoAnswer, noAnswer } from "../health/evidence.ts";
import { type Finding, fail, pass } from "../health/finding.ts";
import type { Mend } from "../health/live.ts";
import { containerOf } from "../place/cluster.ts";
import { unlessEnded } from "../place/container.ts";
import { Shell } from "../place/shell.ts";

/** What etcd and the sentinel say. */
export interface Arbiter {
  /** Why etcd is not healthy. */
  readonly etcdFault?: string | undefined;
  /** Of several, by name: why each one is not healthy, though the others may decide without it. */
  readonly ownFaults?: Readonly<Record<string, string>>;
  /** Nodes whose processes hold their proof of life. */
  readonly alive: readonly string[];
  /** Nodes whose end the sentinel waits for. */
  readonly watched: readonly string[];
  /** Nodes from which nothing comes back, not even that nobody listens there. */
  readonly silent?: readonly string[];
}

export const isWell = (arbiter: Arbiter | NoAnswer): boolean =>
  !("noAnswer" in arbiter) && arbiter.etcdFault === undefined;

/**
 * The sentinel keeps a node's file open for as long as it waits for that node's end. First come the nodes on its own host, and
 * behind a dash where to reach all of them: `pg-1=pg-1.cluster.internal/8009`.
 */
const arbiterScript = `
curl -sS -m 3 --cacert ${paths.ca} --cert ${paths.certificate} https://localhost:2379/health 2>&1; echo
while [ "$1" != - ]; do flock -n ${paths.alive}/$1 true || echo "alive $1"; shift; done; shift
for node; do
  { timeout 3 bash -c ": > /dev/tcp/\${node#*=}" 2>&-; [ $? = 124 ] && echo "silent \${node%%=*}"; } &
done; wait
ls -l /proc/1/fd | sed -n 's|.* -> ${paths.alive}/|watched |p'`;

/** Of several, what they say together: etcd is well as long as any of them is, since it then has a majority. */
export async function askArbiter(plan: ClusterPlan): Promise<Arbiter | NoAnswer> {
  const asked = await Promise.all(withRole(plan, "arbiter").map((each) => askOne(plan, each)));
  const found = asked.filter((each): each is Arbiter => !("noAnswer" in each));
  if (found.length === 0) return asked[0]!;
  return {
    etcdFault: found.some(isWell) ? undefined : found[0]!.etcdFault,
    ownFaults: Object.assign({}, ...found.map(({ ownFaults }) => ownFaults)),
    alive: found.flatMap(({ alive }) => alive),
    watched: found.flatMap(({ watched }) => watched),
    silent: plan.nodes.map(({ name }) => name).filter((name) => found.every(({ silent }) => silent?.includes(name))),
  };
}

async function askOne(plan: ClusterPlan, { name, host }: ContainerPlan): Promise<Arbiter | NoAnswer> {
  const near = plan.nodes.filter((node) => node.host === host).map((node) => node.name);
  const places = plan.nodes.map((node) => {
    // Where nobody expects a handshake: Patroni would write an error with a page of details.
    const at = reach(plan.hosts, node, "role");
    return `${node.name}=${at.host}/${at.port}`;
  });
  try {
    const { stdout } = await Shell.in(containerOf(plan, name)).run(arbiterScript, ...near, "-", ...places);
    const [health = "", ...lines] = stdout.trimEnd().split("\n");
    const after = (word: string) =>
      lines.filter((line) => line.startsWith(word)).map((line) => line.slice(word.length));
    return {
      ...(!health.includes('"health":"true"') && { etcdFault: health, ownFaults: { [name]: health } }),
      alive: after("alive "),
      watched: after("watched "),
      silent: after("silent "),
    };
  } catch (error) {
    return noAnswer(error);
  }
}

export function examineArbiter({ plan, arbiter, containers }: Evidence): Finding[] {
  // Its container has been examined.
  if ("noAnswer" in arbiter) return [];
  const arbiters = withRole(plan, "arbiter");
  const guardOf = (node: string) => arbiters.find(({ host }) => host === planOf(plan, node).host)!.name;
  const etcd = examineEtcd(plan, arbiter);
  const running = plan.nodes.filter(({ name }) => containers[name]?.state === "running").map(({ name }) => name);
  const apart = cutOff(arbiter, running);
  if (apart) return [...etcd, apart];
  const sentinel = running.map((node) => {
    if (!arbiter.watched.includes(node))
      return fail("sentinel", "does not watch it: its death costs 20 s", docker(plan, "restart", guardOf(node)), node);
    if (arbiter.alive.includes(node)) return pass("sentinel", "waits for its end", node);
    return fail("sentinel", "it has no proof of life", docker(plan, "restart", node), node);
  });
  return [...etcd, ...sentinel];
}

/** One of several that fails costs nothing yet, but it is the one that the cluster could do without. */
function examineEtcd(plan: ClusterPlan, { etcdFault, ownFaults = {} }: Arbiter): Finding[] {
  const remedy = (fault: string, name: string) =>
    fault.includes("certificate") ? runUp(plan) : logsCommand(plan.stack, name);
  if (etcdFault) {
    const name = Object.keys(ownFaults)[0] ?? withRole(plan, "arbiter")[0]!.name;
    return [fail("arbiter", `etcd is not healthy: ${etcdFault}`, remedy(etcdFault, name))];
  }
  const faults = Object.entries(ownFaults).map(([name, fault]) => {
    const what = `the others decide without its etcd, so the loss of another host may stop writes: ${fault}`;
    return fail("arbiter", what, `see to its host's disk, and its ports for the others: ${remedy(fault, name)}`, name);
  });
  return faults.length > 0 ? faults : [pass("arbiter", "etcd answers")];
}

/** Docker's own rules let containers of one network reach each other. `running`: nodes whose containers run. */
export function cutOff(arbiter: Arbiter | NoAnswer, running: readonly string[]): Finding | undefined {
  if ("noAnswer" in arbiter || running.length === 0) return undefined;
  if (!running.every((node) => arbiter.silent?.includes(node))) return undefined;
  return fail(
    "network",
    "the containers run, but do not reach each other: probably the host's firewall was loaded anew, without Docker's rules",
    "sudo systemctl restart docker",
  );
}

/** Whether a node could take part in replacing a leader: for that, it asks etcd in a way of its own (image/succession.py). */
export interface Succession {
  /** Why etcd does not answer it. */
  readonly etcdFault?: string;
  /**
   * Of an earlier version, which goes on with the certificate that there was when it began: when that was last replaced, in
   * milliseconds since the epoch.
   */
  readonly replacedAt?: number;
}

const successionScript = `curl -s --max-time 5 --cacert ${paths.ca} --cert ${paths.certificate} https://localhost:8008/succession; echo
stat --format %Z ${paths.ca} ${paths.certificate}`;

/** Undefined if its Patroni does not answer, which others say. */
export async function askSuccession(plan: ClusterPlan, node: string): Promise<Succession | undefined> {
  const { stdout } = await Shell.in(containerOf(plan, node)).run(successionScript);
  const [said = "", ...times] = stdout.trimEnd().split("\n");
  return said === "" ? undefined : readSuccession(said, times.map(Number));
}

/** Patroni answers whatever it does not know with its own state. `changes`: of the files, in seconds since the epoch. */
export function readSuccession(said: string, changes: readonly number[]): Succession {
  const { etcd_fault: fault } = JSON.parse(said);
  if (fault === undefined) return { replacedAt: Math.max(...changes) * 1000 };
  return fault === null ? {} : { etcdFault: fault };
}

/** Whether the nodes can replace a leader: nothing else shows it before one dies. */
export function examineSuccession({ plan, arbiter, containers, successions = {} }: Evidence): Finding[] {
  if (!isWell(arbiter)) return []; // which has been said
  return Object.entries(successions).flatMap(([node, found]) => {
    const { state, address, since } = containers[node] ?? { state: "absent" };
    if (found === undefined || "noAnswer" in found || state !== "running" || address === undefined) return [];
    const { etcdFault, replacedAt } = found;
    const unable = (why: string, remedy: string) => [
      fail("succession", `it can't take over from a dead primary, nor help another node to: ${why}`, remedy, node),
    ];
    if (etcdFault !== undefined) {
      // Files that are at fault stay so.
      const remedy = /certificate/i.test(etcdFault) ? runUp(plan) : docker(plan, "restart", node);
      return unable(`etcd does not answer it: ${etcdFault}`, remedy);
    }
    if (replacedAt === undefined) return [pass("succession", "etcd answers it", node)];
    const isOutdated = since !== undefined && replacedAt > Date.parse(since);
    return isOutdated
      ? unable("it is of an earlier version, and goes on with the certificate that it began with", runUp(plan))
      : [];
  });
}

export const etcdctl = ["etcdctl", `--cacert=${paths.ca}`, `--cert=${paths.certificate}`, `--key=${paths.certificate}`];

/** Succeeds if etcd answers there. */
const answers = `curl -s -o /dev/null --max-time 3 --cacert ${paths.ca} --cert ${paths.certificate} "$0/health"`;

/**
 * Etcd goes on counting the one on a host that is left among those who must agree. As long as that runs, it would join again: until then,
 * it stays.
 */
export async function forgetArbiters(plan: ClusterPlan, mend: Mend): Promise<void> {
  if (!isSpread(plan)) return;
  const arbiters = withRole(plan, "arbiter");
  const declared = arbiters.map((each) => `https://${hostAndPort(reach(plan.hosts, each, "peers"))}`);
  for (const { name } of arbiters) {
    const container = containerOf(plan, name);
    const listed = await container.exec([...etcdctl, "member", "list"]).catch(unlessEnded);
    if (listed?.exitCode !== 0) continue;
    const members = listed.stdout.trimEnd().split("\n");
    for (const [id, , itsName, peer, client] of members.map((line) => line.split(", "))) {
      if (declared.includes(peer!)) continue;
      if (client && (await container.exec(["sh", "-c", answers, client])).exitCode === 0) continue;
      const who = itsName || "one that never started";
      await mend(`etcd without ${who}`, () => container.run([...etcdctl, "member", "remove", id!]));
    }
    return;
  }
}
