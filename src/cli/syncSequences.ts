import { onPrimary, subscribersOf } from "../features/logical/subscriber.ts";
import { ddlQueueTable } from "../features/logical/tableSync.ts";
import { lockCluster } from "../lock/lockCluster.ts";
import { OwnerReader } from "../postgres/asOwner.ts";
import { Connections } from "../postgres/connections.ts";
import { loadPlan } from "../reconcile/loadPlan.ts";
import { advanceSequences, sequenceValuesQuery } from "../replication/subscription.ts";
import { prepare } from "../toolchain/prepare.ts";
import { writeStdout } from "../util/output.ts";
import { UserError } from "../util/userError.ts";

/** Sets the subscribers' sequences to the publisher's. */
export async function syncSequences({ stack, json }: { stack: string; json?: boolean }): Promise<number> {
  await prepare({ docker: "answers", cluster: stack });
  const plan = await loadPlan(stack);
  await using _lock = await lockCluster(plan, "sync-sequences");
  if (plan.logical === undefined) {
    throw new UserError(`The standbys of ${stack} have the primary's sequences: only mode logical needs this command.`);
  }
  await using connections = new Connections();
  const { publisher } = plan.logical;
  const used = await onPrimary(plan, publisher, connections, async (client) => {
    // A role could give a sequence's name to a view just before it is read. The delegate for our own table reads them all.
    const [row] = await (await OwnerReader.of(client)).read<{ values: string }>(ddlQueueTable, sequenceValuesQuery);
    return row!.values;
  });
  const perNode = subscribersOf(plan).map(async (node) => {
    const moved = await onPrimary(plan, node, connections, (client) => advanceSequences(client, used));
    return moved.map((sequence) => ({ node, ...sequence }));
  });
  const updated = (await Promise.all(perNode)).flat();
  const lines = updated.map(({ node, name, from, to }) => `${node}: ${name} is ${to} now (was ${from ?? "unused"})`);
  const text = json ? JSON.stringify(updated, null, 2) : lines.join("\n") || "Every sequence is up to date.";
  writeStdout(`${text}\n`);
  return 0;
}
