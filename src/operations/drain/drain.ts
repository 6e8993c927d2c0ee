import { containerOf, engineOf, findPingError } from "../../docker/clusterContainers.ts";
import { type Container, HostUnreachable, ignoreNotRunning } from "../../docker/container.ts";
import { describeLoss } from "../../features/backups/losses.ts";
import { readBackups } from "../../features/backups/readBackups.ts";
import { repositoriesOf } from "../../features/backups/services.ts";
import { readDrainMark, writeDrainMark } from "../../features/drain/mark.ts";
import { undrainCommand, withoutDrainedHosts } from "../../features/drain/runtime.ts";
import { gather } from "../../health/gather.ts";
import { lockCluster } from "../../lock/lockCluster.ts";
import { allHosts, describeAllowedHosts, findHost } from "../../model/addresses.ts";
import { type ClusterPlan, clientScope } from "../../model/clusterPlan.ts";
import type { HostSpec } from "../../model/clusterSpec.ts";
import { internalRoles } from "../../model/keys/schemas.ts";
import { noAnswer } from "../../observe/evidence.ts";
import { Connections, ServerUnavailable } from "../../postgres/connections.ts";
import { isServerDown } from "../../postgres/readings.ts";
import { sendSignal } from "../../postgres/reloadFiles.ts";
import { writeStdout } from "../../util/output.ts";
import { createProgress, say } from "../../util/progress.ts";
import { untilOrTimeout } from "../../util/until.ts";
import { Refusal } from "../../util/userError.ts";
import { judgeHostLoss } from "../hostLoss/rule.ts";
import { loadPlanWithNode, switchover } from "../switchover.ts";

interface DrainOptions {
  readonly stack: string;
  readonly host: string;
  /** Seconds for open transactions to end. */
  readonly timeout: number;
  readonly allowDataLoss?: boolean;
  readonly allowLockout?: boolean;
}

/** Takes a host out of service, until `undrain`. If interrupted, it can be repeated or undone. */
export async function drain({ stack, host: name, timeout, ...consent }: DrainOptions): Promise<number> {
  const plan = await loadPlanWithNode(stack, undefined);
  const host = requireDatabaseHost(plan, name);
  await using _lock = await lockCluster(plan, "drain");
  const mark = await readDrainMark(plan);
  const unreachable = await findPingError(engineOf(plan, name));
  const containers = plan.containers.filter((each) => each.host === name).map((each) => each.name);
  await using connections = new Connections();
  const isMarked = findHost(mark.hosts, name) !== undefined;
  if (unreachable && !isMarked) throw new Refusal(`Host ${name} is unreachable: ${unreachable}`);
  // Since an interrupted `drain`, another host may have failed, or this one may have become the primary's again.
  if (!isMarked || (!unreachable && (await runsNodeOrArbiter(plan, name)))) {
    const { clientHosts, backups, ...inService } = await withoutDrainedHosts(plan, name);
    const check = async () => {
      const { evidence } = gather(inService, connections);
      const judgement = judgeHostLoss(plan, await evidence, { kind: "drain", hosts: new Map([[name, "running"]]) });
      if (judgement.objection !== undefined) throw new Refusal(judgement.objection);
      return judgement.successors;
    };
    await check();
    await refuseUnseenLoss(plan, name);
    await awaitTransactions(inService, host, connections, timeout);
    for (const to of await check()) await switchover({ stack, to, ...consent });
  }
  if (!isMarked)
    await writeDrainMark(plan, mark, [...mark.hosts, { name, address: host.address, since: Date.now(), containers }]);
  const rest = await withoutDrainedHosts(plan);
  if (!unreachable)
    await createProgress().step(`Stopping ${containers.join(", ")}`, () => stopContainers(plan, host, connections));
  if (clientScope(rest).nodes.length === 1)
    say("No standby remains: there is no failover, and `readOnlyPort` has no server.");
  if (containers.includes("backup") && !rest.containers.some((each) => each.name === "backup-standby"))
    say(
      "The repository on this host gets no backups and no WAL meanwhile. The primary keeps that WAL up to `backups.maxQueue`, and then drops it.",
    );
  if (containers.includes("backup-second")) say("The second repository, which this host keeps, pauses meanwhile.");
  writeStdout(`Host ${name} is drained, and may be switched off. Afterwards: ${undrainCommand(stack, name)}\n`);
  return 0;
}

/** A stopped backup container would no longer report that backups have vanished. */
async function refuseUnseenLoss(plan: ClusterPlan, host: string): Promise<void> {
  for (const service of repositoriesOf(plan).filter((each) => each.host === host)) {
    const states = await readBackups(plan, service).catch(noAnswer); // a fault of its own, which a drain may be meant to repair
    const [loss] = "noAnswer" in states ? [] : states.flatMap((each) => describeLoss(each, plan.stack, service) ?? []);
    if (loss) throw new Refusal(`A drain of host ${host} would hide that ${loss.detail}.\nWhat to do: ${loss.remedy}`);
  }
}

async function runsNodeOrArbiter(plan: ClusterPlan, host: string): Promise<boolean> {
  const members = plan.containers.filter((each) => each.host === host && /^(node|arbiter)$/.test(each.role));
  const inspected = await Promise.all(members.map(({ name }) => containerOf(plan, name).inspect()));
  return inspected.some((info) => info?.State.Running);
}

export function requireDatabaseHost(plan: ClusterPlan, name: string): HostSpec {
  const host = findHost(allHosts(plan), name);
  if (!host) throw new Refusal(`${plan.stack} has no host ${name}. --host takes: ${describeAllowedHosts(plan.hosts)}.`);
  if (host.role) throw new Refusal(`${name} is a client host, which needs no drain: only its own applications use it.`);
  return host;
}

/** Client transactions that are older than $2 seconds, and come from the address $3, if that is given. */
const transactionsQuery = `select format('pid %s of %s', pid, usename) as session from pg_stat_activity
  where backend_type = 'client backend' and usename <> all ($1) and xact_start < clock_timestamp() - make_interval(secs => $2)
    and coalesce(client_addr = $3::inet, $3 is null)`;

/** Waits for the transactions that are open now, on the host's nodes or through its proxy and pooler. */
async function awaitTransactions(plan: ClusterPlan, host: HostSpec, connections: Connections, seconds: number) {
  const start = performance.now();
  let open: string[] = [];
  const haveEnded = async () => {
    const perNode = plan.nodes.map(async (node) => {
      const client = node.host === host.name ? null : host.address;
      try {
        const { rows } = await connections.use(containerOf(plan, node.name), (each) =>
          each.query(transactionsQuery, [internalRoles, (performance.now() - start) / 1000, client]),
        );
        return rows.map(({ session }) => `${session} on ${node.name}`);
      } catch (error) {
        if (isServerDown(error) || error instanceof HostUnreachable) return [];
        // A server that is full or slow may have transactions.
        if (error instanceof ServerUnavailable) return [`any on ${node.name}, which does not answer`];
        throw error;
      }
    });
    open = (await Promise.all(perNode)).flat();
    return open.length === 0 || undefined;
  };
  using _notice = setInterval(() => say(`Waiting up to ${seconds} s for open transactions: ${open.join(", ")}`), 5_000);
  if (!(await untilOrTimeout(haveEnded, { timeout: 1000 * seconds, interval: 200 })))
    say(`These transactions are still open, and will be aborted: ${open.join(", ")}`);
}

/** Clients first, and etcd last. Because of the mark, the other hosts' proxies already send no new reader to this host. */
async function stopContainers(plan: ClusterPlan, host: HostSpec, connections: Connections): Promise<void> {
  const onHost = plan.containers.filter((each) => each.host === host.name);
  const stopAll = (roles: RegExp) =>
    Promise.all(onHost.filter(({ role }) => roles.test(role)).map(({ name }) => stop(containerOf(plan, name))));
  // HAProxy then refuses new connections, and keeps the others.
  await sendSignal(containerOf(plan, `proxy-${host.name}`), "TTOU").catch(ignoreNotRunning);
  await stopAll(/^(pool|notify)/);
  await awaitTransactions(plan, host, connections, 10);
  await stopAll(/^(?!node|arbiter)/);
  await stopAll(/^node/);
  await stopAll(/^arbiter/);
}

async function stop(container: Container): Promise<void> {
  const info = await container.inspect();
  // Such a container would start with Docker.
  if (info?.HostConfig.RestartPolicy?.Name === "always")
    await container.handle.update({ RestartPolicy: { Name: "unless-stopped" } });
  if (info?.State.Running) await container.handle.stop();
}
