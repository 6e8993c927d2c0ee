import { describeMisplacedMembers } from "../../cluster/nodes/misplacedMembers.ts";
import { awaitReplayed } from "../../cluster/nodes/switchover.ts";
import { containerOf, engineOf, findPingError } from "../../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { readDrainMark, writeDrainMark } from "../../features/drain/mark.ts";
import { examineDeployments } from "../../health/checks/deployment.ts";
import { lockCluster } from "../../lock/lockCluster.ts";
import { findHost } from "../../model/addresses.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { isArbiterHealthy, readArbiter } from "../../observe/arbiter.ts";
import { readDeployments } from "../../observe/deployment.ts";
import { withConnection } from "../../postgres/connections.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { sendSignal } from "../../postgres/reloadFiles.ts";
import { restartOnHost } from "../../reconcile/restartContainers.ts";
import { commandLine, logsCommand } from "../../util/commandLine.ts";
import { writeStdout } from "../../util/output.ts";
import { createProgress, say } from "../../util/progress.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { loadPlanWithNode } from "../switchover.ts";
import { requireDatabaseHost } from "./drain.ts";

interface UndrainOptions {
  readonly stack: string;
  readonly host: string;
  /** Seconds for the host to boot. */
  readonly timeout: number;
}

/** Starts a drained host's containers, and returns once the cluster can spare another host. */
export async function undrain({ stack, host: name, timeout }: UndrainOptions): Promise<number> {
  const plan = await loadPlanWithNode(stack, undefined);
  const host = requireDatabaseHost(plan, name);
  const up = `${commandLine("up")} --stack ${stack}`;
  const progress = createProgress();
  await progress.step(`Waiting for Docker on host ${name}`, () => awaitEngine(plan, name, timeout));
  await using _lock = await lockCluster(plan, "undrain");
  const containers = plan.containers.filter((each) => each.host === name).map((each) => each.name);
  try {
    if (!(await restartOnHost(plan, host, new Set(containers), say))) throw new UserError(`To create them: ${up}`);
    if (plan.restart === "always")
      for (const each of containers) await containerOf(plan, each).handle.update({ RestartPolicy: { Name: "always" } });
    await progress.step(`Waiting for host ${name} to catch up`, () => awaitCaughtUp(plan, name));
  } finally {
    // After an interrupted `drain`, the proxy still runs, and refuses new connections.
    await sendSignal(containerOf(plan, `proxy-${name}`), "TTIN").catch(ignoreNotRunning);
    // Also after a failure, so that `status` reports the host, and `up` repairs it.
    const mark = await readDrainMark(plan);
    if (findHost(mark.hosts, name))
      await writeDrainMark(
        plan,
        mark,
        mark.hosts.filter((each) => each.name !== name),
      );
  }
  for (const { detail } of examineDeployments({ plan, containers: {}, deployments: await readDeployments(plan) }))
    say(`Warning: ${detail}. Run: ${up}`);
  writeStdout(`Host ${name} is in service, and has caught up.\n`);
  return 0;
}

async function awaitEngine(plan: ClusterPlan, host: string, seconds: number): Promise<void> {
  let error: string | undefined;
  const answers = async () => {
    error = await findPingError(engineOf(plan, host));
    return error === undefined || undefined;
  };
  const onTimeout = () =>
    new UserError(
      `Host ${host} is unreachable: ${error}\nStart it, and run this again. If it is lost for good, replace it in \`hosts\`.`,
    );
  await until(answers, { timeout: 1000 * seconds, interval: 1000, onTimeout });
}

async function awaitCaughtUp(plan: ClusterPlan, host: string): Promise<void> {
  const stalled = (name: string) =>
    new UserError(`${name} has not rejoined the cluster. Its log: ${logsCommand(plan.stack, name)}
The host no longer counts as drained. To repair it: ${commandLine("up")} --stack ${plan.stack}`);
  const containers = plan.containers.filter((each) => each.host === host);
  const hasEtcd = async () => isArbiterHealthy(await readArbiter({ ...plan, containers })) || undefined;
  await until(hasEtcd, { timeout: 120_000, interval: 500, onTimeout: () => stalled(`arbiter-${host}`) });
  for (const scope of plan.scopes) {
    const patroni = new Patroni(plan, scope);
    const [misplaced] = describeMisplacedMembers(plan, await patroni.members());
    if (misplaced) throw new UserError(`${misplaced} The host no longer counts as drained, and its node then rejoins.`);
    const nodes = scope.nodes.filter((node) => containers.some(({ name }) => name === node));
    const explain = ([node]: readonly { readonly name: string }[]) => stalled(node?.name ?? scope.nodes[0]!);
    const primary = patroni.container(await patroni.awaitStreaming({ timeout: 120_000, nodes, explain }));
    for (const node of nodes)
      await withConnection(primary, (client) => awaitReplayed(client, node, say, async () => []));
    // After failures, the archiver would try again only in a minute.
    await primary.exec(["pkill", "-HUP", "-f", ": archiver"]);
  }
}
