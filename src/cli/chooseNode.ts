import { type ClusterPlan, clientScope } from "../model/clusterPlan.ts";
import { Patroni } from "../postgres/patroni.ts";
import { commandLine } from "../util/commandLine.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";

/** The node that `--node` names, a standby with `--read-only`, and otherwise the primary. */
export async function chooseNode(
  plan: ClusterPlan,
  { node, readOnly }: { readonly node?: string; readonly readOnly?: boolean },
): Promise<string> {
  const names = plan.nodes.map(({ name }) => name);
  if (node !== undefined) {
    if (names.includes(node)) return node;
    throw new UserError(`Stack ${plan.stack} has no node ${node}. Its nodes: ${names.join(", ")}.`);
  }
  const patroni = new Patroni(plan, clientScope(plan));
  const standby = async () => (await patroni.members())?.find(({ state }) => state === "streaming")?.name;
  const problem = readOnly ? "no standby that streams from its primary" : "no running primary";
  const advice = `Choose a node with --node (${names.join(", ")}), or see what is wrong: ${commandLine("status")} --stack ${plan.stack}`;
  return until(readOnly ? standby : () => patroni.primary(), {
    timeout: 10_000, // longer than a failover takes
    interval: 200,
    onTimeout: () => new UserError(`Stack ${plan.stack} has ${problem}. ${advice}`),
  });
}
