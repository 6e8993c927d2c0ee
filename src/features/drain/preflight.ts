import { editGuard, type Guards, pass, refuse, type TargetContext, type Verdict } from "../../cluster/guard.ts";
import { containerOf, drainedEngines } from "../../docker/clusterContainers.ts";
import { imageNameOf } from "../../docker/images.ts";
import { findHost } from "../../model/addresses.ts";
import { allContainers, type ClusterPlan } from "../../model/clusterPlan.ts";
import { excludeHostArgs, findUnreachableProviders } from "../../pulumi/unreachableHosts.ts";
import { commandLine, shellQuote } from "../../util/commandLine.ts";
import { Refusal } from "../../util/userError.ts";
import { readDrainMark } from "./mark.ts";
import { undrainCommand } from "./runtime.ts";

/** Makes this process, Pulumi and its hooks skip the drained hosts, as they skip unreachable ones. Returns their names. */
export async function skipDrainedHosts(plan: ClusterPlan): Promise<readonly string[]> {
  const names = (await readDrainMark(plan)).hosts.map(({ name }) => name);
  if (names.length > 0) process.env[drainedEngines] = names.map((name) => findHost(plan.hosts, name)!.docker).join(" ");
  return names;
}

/** For an operation that needs every database host. */
export async function refuseDrainedHosts(plan: ClusterPlan): Promise<void> {
  const [host] = (await readDrainMark(plan)).hosts;
  if (host) throw new Refusal(describeNeed(plan, host.name));
}

const describeNeed = ({ stack }: ClusterPlan, host: string) =>
  `This needs host ${host}, which is drained. First: ${undrainCommand(stack, host)}`;

/** A program cannot make Pulumi skip resources, and a refresh would have their containers started. */
async function checkPlainPulumi({ plan, pulumi, state }: TargetContext): Promise<Verdict> {
  if (!pulumi || process.env[drainedEngines]) return pass();
  const [host] = await skipDrainedHosts(plan);
  if (!host) return pass();
  const args = excludeHostArgs(await findUnreachableProviders((await state).resources)).map(shellQuote);
  const command = pulumi.inProgram
    ? `${drainedEngines}=${shellQuote(process.env[drainedEngines]!)} pulumi up ${args.join(" ")}`
    : `${commandLine("up")} --stack ${plan.stack}`;
  delete process.env[drainedEngines];
  return refuse(`Host ${host} is drained, and Pulumi would start its containers.
After its maintenance: ${undrainCommand(plan.stack, host)}
To update only the other hosts now: ${command}`);
}

/** Stopping another etcd member or node could stop writes, and the drained host could not rejoin after a CA rotation. */
const editsWhileDrained = editGuard("whether the edit needs a drained host", async (context) => {
  const { plan, applied, changes, image } = context;
  const [host] = (await readDrainMark(plan)).hosts;
  if (!host) return pass();
  const unreachable = await context.unreachableHosts;
  const node = applied.plan.nodes.find((each) => findHost(plan.hosts, each.host) && !unreachable.has(each.host));
  const onHost = (each: ClusterPlan) => allContainers(each).flatMap((one) => (one.host === host.name ? one.name : []));
  const fixed = (each: ClusterPlan) =>
    JSON.stringify([each.rotation.ca, each.rotation.retiredCa, each.hosts, onHost(each)]);
  const needsHost =
    fixed(plan) !== fixed(applied.plan) ||
    changes.list.some(({ cost }) => ["replace", "network", "remove"].includes(cost)) ||
    ((node && (await imageNameOf(containerOf(applied.plan, node.name)))) ?? image) !== image;
  return needsHost ? refuse(describeNeed(plan, host.name)) : pass();
});

export const drainGuards: Guards = {
  target: [{ subject: "whether a host is drained", check: checkPlainPulumi }],
  edit: [editsWhileDrained],
};
