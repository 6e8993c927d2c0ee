import * as pulumi from "@pulumi/pulumi";
import { findUnreachableHosts } from "../src/docker/clusterContainers.ts";
import type { ClusterPlan } from "../src/model/clusterPlan.ts";
import { withClientHosts } from "../src/model/clusterPlan.ts";
import { printable } from "../src/util/output.ts";
import type { ProcessInfo } from "../src/util/processes.ts";
import { listProcesses } from "../src/util/processes.ts";
import { redact } from "../src/util/redact.ts";

/** Whether the program runs in a unit test with Pulumi's mocks, without a Pulumi engine. */
export const isMocked = (): boolean => pulumi.runtime.getEngine() === undefined;

/** Whether the Automation API runs the program in the caller's process, which must survive it. */
export const isInline = (): boolean => process.env.PULUMI_NODEJS_MONITOR === undefined;

export const log = (level: "info" | "warn" | "error", text: string): Promise<void> =>
  pulumi.log[level](printable(redact(text)));

/** Ends the program with just this message. An error thrown in an output would be repeated for each dependent resource. */
export async function abort({ message }: Error): Promise<never> {
  await log("error", message);
  if (isInline()) throw new pulumi.RunError("PostgresCluster stopped the operation: see the error logged before");
  process.exit(32); // in Pulumi's SDK: the error has already been reported
}

/**
 * Qualifies the stack's name, since another organization may have the same one. A self-managed backend reports "organization"
 * and may predate projects, so it gets the short name, except in an inline program, which has no Pulumi.yaml to name the project.
 */
export function qualifiedStackName(): string {
  const [organization, stack] = [pulumi.getOrganization(), pulumi.getStack()];
  return organization === "organization" && !isInline() ? stack : `${organization}/${pulumi.getProject()}/${stack}`;
}

/** The Pulumi CLI that runs this program: an ancestor of this process, or its child if the program is inline. */
export function findPulumiProcess(): ProcessInfo | undefined {
  const all = listProcesses();
  const isPulumi = ({ args: [program = ""] }: ProcessInfo) => /(^|\/)pulumi$/.test(program);
  if (isInline()) {
    const isOfStack = ({ args }: ProcessInfo) => args.some((each) => each.split("/").at(-1) === pulumi.getStack());
    return all.find((each) => each.parent === process.pid && isPulumi(each) && isOfStack(each));
  }
  const findFrom = (pid: number): ProcessInfo | undefined => {
    const found = all.find((each) => each.pid === pid);
    return !found || isPulumi(found) ? found : findFrom(found.parent);
  };
  return findFrom(process.ppid);
}

/** Whether Pulumi may skip containers, apart from those of unreachable hosts. Its SDK does not tell a program. */
export async function isPartialUpdate(plan: ClusterPlan): Promise<boolean> {
  const args = findPulumiProcess()?.args ?? [];
  if (args.some((each) => /^(-t|--target|--continue-on-error)/.test(each))) return true;
  return (
    args.some((each) => each.startsWith("--exclude")) && (await findUnreachableHosts(withClientHosts(plan))).size === 0
  );
}
