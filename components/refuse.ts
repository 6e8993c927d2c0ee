import * as pulumi from "@pulumi/pulumi";

/** Whether the Automation API runs the program in its caller's process, which goes on after it, and may run others. */
export const isInline = (): boolean => process.env.PULUMI_NODEJS_MONITOR === undefined;

/** Ends the program with these words alone: an error in an output comes with a line for all that depends on it. */
export async function refuse({ message }: Error): Promise<never> {
  await pulumi.log.error(message);
  if (isInline()) throw new pulumi.RunError("the cluster has refused, and said why");
  process.exit(32); // Pulumi's SDK: "the user has been told"
}
