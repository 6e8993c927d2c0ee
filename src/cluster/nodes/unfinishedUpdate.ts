import { type Container, ignoreUnreachableHost } from "../../docker/container.ts";
import { describeContainerFailure } from "../../docker/logErrors.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { UserError } from "../../util/userError.ts";
import { readRecloneAdvice } from "./reclone.ts";

/** How long to wait without progress: an interrupted `up` may have started a node only just now. */
const stallMs = 60_000;

/**
 * Throws a UserError if a rolling update must not continue: a node that already has `image` is not streaming,
 * and the next one may fail in the same way.
 */
export async function refuseStalledUpdate(plan: ClusterPlan, image: string): Promise<undefined> {
  for (const scope of plan.scopes) {
    const patroni = new Patroni(plan, scope);
    const isUpdated = await Promise.all(scope.nodes.map((node) => runsImage(patroni.container(node), image)));
    const nodes = scope.nodes.filter((_, index) => isUpdated[index]);
    if (nodes.length === 0 || !isUpdated.includes(false) || !(await patroni.leader())) continue;
    await patroni.awaitStreaming({ timeout: stallMs, nodes, explain: (late) => explainStall(plan, patroni, late) });
  }
}

/** Undefined if the container is not running. */
async function runsImage(container: Container, image: string): Promise<boolean | undefined> {
  const info = await container.inspect().catch(ignoreUnreachableHost);
  return info?.State.Running ? info.Config.Image === image : undefined;
}

async function explainStall(plan: ClusterPlan, patroni: Patroni, behind: readonly { name: string; state: string }[]) {
  const perNode = behind.map(async ({ name, state }) => [
    `${name} has the new image, but is not streaming from the primary: ${state}.`,
    await describeContainerFailure(patroni.container(name)),
    `If its data is corrupt, ${await readRecloneAdvice(plan, patroni, name)}`,
  ]);
  const advice =
    "The rolling update is paused until every updated node is streaming. To roll back, undo the edit that changed the image, such as `updated`, and run `up`.";
  return new UserError([...(await Promise.all(perNode)).flat(), advice].join("\n"));
}
