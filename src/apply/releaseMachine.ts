import { findPingError } from "../docker/clusterContainers.ts";
import { ignoreNotFound } from "../docker/container.ts";
import { engineAt } from "../docker/engine.ts";
import { labels } from "../model/labels.ts";
import { requireEnv } from "../util/environment.ts";
import { say } from "../util/progress.ts";

/** Removes a cluster from a machine, except for its data and backups. Unlike Docker's provider, this succeeds if the machine is gone. */
export async function releaseMachine(): Promise<void> {
  const engine = engineAt();
  const unreachable = await findPingError(engine);
  if (unreachable)
    return say(
      `Warning: the machine does not answer. If it still exists, it keeps the cluster's containers: ${unreachable}`,
    );
  const filters = { label: [`${labels.stack}=${requireEnv("STACK")}`, labels.node] };
  const containers = await engine.listContainers({ all: true, filters });
  // A primary hands over while its etcd member still runs.
  const { first = [], last = [] } = Object.groupBy(containers, ({ Labels }) =>
    Labels[labels.node]!.startsWith("arbiter") ? "last" : "first",
  );
  for (const group of [first, last]) {
    await Promise.all(
      group.map(async ({ Id, State }) => {
        if (State === "running") await engine.getContainer(Id).stop();
        await engine.getContainer(Id).remove({ force: true, v: true });
      }),
    );
  }
  await engine.getNetwork(requireEnv("NETWORK")).remove().catch(ignoreNotFound);
  for (const name of requireEnv("VOLUMES").split(" ")) await engine.getVolume(name).remove().catch(ignoreNotFound);
}
