import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { commandLine } from "../../util/commandLine.ts";

/** The last lines of an `up` that has skipped the hosts `down`. `isApplied`: it has finished its work on the others. */
export function describePostponed(plan: ClusterPlan, down: readonly string[], isApplied: boolean): string {
  const others = plan.hosts.flatMap(({ name = [] }) => name).filter((name) => !down.includes(name));
  const skipped = plan.containers.filter(({ host }) => down.includes(host!)).map(({ name }) => name);
  const subject = `${listHosts(down)} ${down.length === 1 ? "is" : "are"}`;
  return [
    `${plan.stack} is not verified: ${subject} unreachable.`,
    isApplied
      ? `  Applied: the stack file, on ${listHosts(others)}.`
      : "  Not applied, or only in part: `up` stopped at the error above.",
    `  Postponed: any change to ${skipped.join(", ")}, or to the stack's outputs.`,
    "  A host that returns runs its previous configuration, including `allow`, until the next `up`.",
    `When ${subject} back: ${commandLine("up")} --stack ${plan.stack}`,
  ].join("\n");
}

const listHosts = (names: readonly string[]): string => `${names.length === 1 ? "host" : "hosts"} ${names.join(", ")}`;
