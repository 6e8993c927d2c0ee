import * as pulumi from "@pulumi/pulumi";
import { printable } from "../src/util/output.ts";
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
