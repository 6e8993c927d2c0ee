import { once } from "node:events";
import { containerOf } from "../docker/clusterContainers.ts";
import { Container } from "../docker/container.ts";
import { allContainers, type ClusterPlan, clientScope } from "../model/clusterPlan.ts";
import { Patroni } from "../postgres/patroni.ts";
import { loadRunningPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { writeStderr, writeStdout } from "../util/output.ts";
import { interruptibly } from "../util/signals.ts";
import { UserError } from "../util/userError.ts";

export interface LogsOptions {
  readonly stack: string;
  /** A node, or any other container of the stack. By default the primary. */
  readonly name?: string | undefined;
  readonly follow?: boolean;
  /** Lines from the end. */
  readonly tail?: number;
  /** Seconds before now. */
  readonly since?: number;
}

const defaultTailLines = 100;

/** Prints the log of a container, even a stopped one. */
export async function logs({ stack, name, follow, since, tail }: LogsOptions): Promise<number> {
  const container = await findContainer(stack, name);
  const lines = tail ?? (since === undefined ? defaultTailLines : undefined);
  const range = { ...(lines && { tail: lines }), ...(since && { since: Math.floor(Date.now() / 1000 - since) }) };
  if (!follow) {
    writeStdout(`${await container.logs(range)}\n`);
    return 0;
  }
  return interruptibly(async (interrupted) => {
    const { input, output, errors } = await container.followLog(range);
    for (const stream of [output, errors]) stream.setEncoding("utf8").on("data", writeStdout);
    // Stop when the pipe is closed, as after `| head`.
    process.stdout.once("error", () => input.destroy());
    interrupted.addEventListener("abort", () => input.destroy());
    await Promise.all([once(output, "end"), once(errors, "end")]);
    if (!interrupted.aborted) writeStderr(`${container.name} has stopped.\n`);
    return 0;
  });
}

async function findContainer(stack: string, name: string | undefined): Promise<Container> {
  const plan = await loadRunningPlan(stack).catch(async (error) => {
    // The cluster of a user's own program has no plan on record until its first `up` has succeeded.
    const container = new Container(`${stack}-${name}`);
    if (error instanceof UserError && name !== undefined && (await container.inspect())) return container;
    throw error;
  });
  if (plan instanceof Container) return plan;
  await prepare({ docker: "answers", cluster: stack, quiet: true });
  const container = containerOf(plan, name ?? (await findPrimary(plan)));
  if (await container.inspect()) return container;
  throw new UserError(`There is no container ${container.name}. ${listContainers(plan)}`);
}

async function findPrimary(plan: ClusterPlan): Promise<string> {
  const primary = await new Patroni(plan, clientScope(plan)).leader();
  if (primary === undefined) {
    throw new UserError(`Stack ${plan.stack} has no running primary, so name a container. ${listContainers(plan)}`);
  }
  writeStderr(`Log of ${primary.name}, the primary:\n`);
  return primary.name;
}

const listContainers = (plan: ClusterPlan): string =>
  `Stack ${plan.stack} declares: ${allContainers(plan)
    .map(({ name }) => name)
    .join(", ")}.`;
