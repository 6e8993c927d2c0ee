import { defaultParameters } from "../cluster/config/settings.ts";
import { awaitReplayed } from "../cluster/nodes/switchover.ts";
import { validateSettings } from "../cluster/nodes/validateSettings.ts";
import type { Container } from "../docker/container.ts";
import type { Declared } from "../model/change.ts";
import { withConnection } from "../postgres/connections.ts";
import { requestPatroni } from "../postgres/patroni.ts";
import { RecoveryWatch } from "../postgres/recoveryWatch.ts";
import { untilOrTimeout } from "../util/until.ts";
import type { DeployedContainer } from "./deployedContainers.ts";
import { stopDeployed } from "./deployedContainers.ts";

// Some edits, such as a new subnet, leave no node that could serve while another is replaced.

type Say = (line: string) => void;

/** Throws a UserError if PostgreSQL rejects a node's own parameters. The hook that checks them runs only after the stop. */
export async function validateNodeParameters({ plan, spec }: Declared, running: DeployedContainer): Promise<void> {
  const { Image: image } = await running.handle.inspect();
  for (const { name, parameters } of spec.nodes.filter((node) => Object.keys(node.parameters).length > 0)) {
    const { resources } = plan.nodes.find((node) => node.name === name)!;
    const target = { stack: plan.stack, image, resources, engine: running.container.engine };
    await validateSettings({ ...defaultParameters, ...parameters }, target);
  }
}

/** The primary stops last, so that no failover happens. */
export async function stopInOrder(
  primary: DeployedContainer,
  standbys: readonly DeployedContainer[],
  say: Say,
): Promise<void> {
  say(`Stopping ${[...standbys, primary].map(({ name }) => name).join(", ")}.`);
  await withConnection(primary.container, async (client) => {
    for (const { name } of standbys) await awaitReplayed(client, name, say, async () => []);
  });
  await Promise.all(standbys.map(stopDeployed));
  await stopDeployed(primary);
}

/** Waits until a former primary leads again. */
export async function awaitPromotion(container: Container, say: Say): Promise<void> {
  const recovery = new RecoveryWatch();
  const isPrimary = async () => {
    await recovery.poll([container]);
    return (await requestPatroni(container, "GET", "/primary"))?.status === 200 || undefined;
  };
  // The node may need the others for its election. The post-deploy hook reports a cluster that gets no primary.
  if (!(await untilOrTimeout(isPrimary, { timeout: 60_000, interval: 250, progress: () => recovery.progress })))
    say(
      `Warning: ${container.name} is not the primary again after 60 s. Its standbys start now, and one may take over as in a failover.`,
    );
}
