import type { Container } from "../../docker/container.ts";
import { describeError } from "../../docker/describeError.ts";
import type { ClusterPlan, NodePlan } from "../../model/clusterPlan.ts";
import { type Member, requestPatroni } from "../../postgres/patroni.ts";
import { runsAsPrimary } from "../../postgres/readings.ts";
import { commandLine } from "../../util/commandLine.ts";
import { UserError } from "../../util/userError.ts";
import { filterRunning } from "../config/reload.ts";
import { refuseLossySwitchover, switchOver } from "./switchover.ts";

/** The nodes that are no longer declared, and whose containers are still running. */
export async function findRemovedNodes(
  stack: string,
  present: readonly string[],
  nodes: readonly NodePlan[],
): Promise<string[]> {
  const known = present.filter((path) => path.endsWith("/node.yml")).map((path) => path.split("/")[0]!);
  const undeclared = known.filter((name) => nodes.every((node) => node.name !== name));
  const running = await filterRunning(undeclared.map((name) => ({ name, container: `${stack}-${name}` })));
  return running.map(({ name }) => name);
}

/** Prepares a node's removal. If it is the primary, switches over to a remaining node before the proxy drops it. */
export async function prepareNodeRemoval(
  container: Container,
  removed: string,
  { stack, nodes }: ClusterPlan,
  say: (line: string) => void,
): Promise<void> {
  const status = await requestPatroni(container, "GET", "/patroni");
  // The clone may be what fills the disk, and Pulumi removes the container only at the end.
  if (status && JSON.parse(status.body).state === "creating replica") {
    await container.handle.stop();
    say(`removing ${removed}: its clone was cancelled`);
    return;
  }
  const answer = await requestPatroni(container, "GET", "/cluster");
  if (answer?.status !== 200) return refusePossiblePrimary(container, stack, removed);
  const { scope, members }: { scope?: string; members: readonly Member[] } = JSON.parse(answer.body);
  // A removed subscriber has no node to switch over to, and its data is kept.
  if (nodes.every((node) => node.scope !== scope)) return;
  if (members.find(({ name }) => name === removed)?.role !== "leader") return;
  const remaining = members.filter(
    ({ name, state }) => state === "streaming" && nodes.some((node) => node.name === name),
  );
  // In mode quorum, only a synchronous standby can be promoted.
  const candidate = remaining.find(({ role }) => role !== "replica") ?? remaining[0];
  if (candidate === undefined) {
    throw new UserError(
      `Cannot remove ${removed}: it is the primary, and no remaining node can be promoted. Nothing was changed. Keep ${removed} until another node streams from it.`,
    );
  }
  await refuseLossySwitchover(
    container,
    `${stack} --to ${candidate.name}`,
    `Cannot remove ${removed}, which is the primary. `,
  );
  const promoted = await switchOver(container, removed, candidate.name, say);
  say(`removing ${removed}: ${promoted} is now the primary`);
}

/** Without Patroni there is no switchover, and the other nodes might lack the last commits of a removed primary. */
async function refusePossiblePrimary(container: Container, stack: string, node: string): Promise<void> {
  const problem = await runsAsPrimary(container).then(
    (isPrimary) => isPrimary && "it is the primary",
    (error) => `it may be the primary (${describeError(error)})`,
  );
  if (!problem) return;
  throw new UserError(`Cannot remove ${node}: its Patroni does not answer, and ${problem}.
If another node is the primary, stop the container ${container.name}, and run \`up\` again.
Otherwise declare ${node} again, and repair it first: ${commandLine("status")} --stack ${stack}`);
}
