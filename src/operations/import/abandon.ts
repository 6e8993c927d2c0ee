import pg from "pg";
import type { ClientTools } from "../../replication/clientTools.ts";
import { resetConfigTables } from "./extensionConfig.ts";
import { nextStep, type Step } from "./phase.ts";
import { stopRelay } from "./relay.ts";
import { cleanupSql, reopenCommand, reopenSource, replicationName } from "./sourceObjects.ts";
import { defineSubscribedSource, removeFromTarget, type Subscription, stopReplication } from "./subscribe.ts";
import { asSuperuser, dropImporter, importerRole, queryTarget, reopenSql, type Target } from "./target.ts";

/** Stops replication and removes a partial copy. Also cleans up the source, if it is reachable. Returns lines for the user. */
export async function abandon(tools: ClientTools, target: Target): Promise<readonly string[]> {
  const { step, subscription } = await nextStep(target, "abandon");
  const lines = subscription ? await detachFromSource(tools, target, subscription, step) : [];
  if (!subscription) await stopRelay(target);
  if (step === "discardCopy") await removePartialCopy(target);
  await dropImporter(target);
  return step === "discardCopy"
    ? [...lines, `Removed the partial copy that an interrupted import had left in ${target.database}.`]
    : [...lines, `${target.database} no longer replicates from the source. Its data is kept.`];
}

async function detachFromSource(
  tools: ClientTools,
  target: Target,
  { address, source }: Subscription,
  step: Step<"abandon">,
): Promise<readonly string[]> {
  await defineSubscribedSource(tools, target, source);
  const connectionError = await tools.text("source", "select 1").then(
    () => undefined,
    (error: Error) => error.message,
  );
  const database = source.dbname!;
  if (connectionError === undefined) {
    if (step === "rollBackCutover") await reopenSource(tools, database);
    await stopReplication(tools, target);
    if (step !== "keepCutover") return [];
    const reopen = reopenCommand(address, database);
    return [`The source has been read-only since the cutover. To make it writable again: ${reopen}`];
  }
  await removeFromTarget(target);
  const reopenStatement = step === "rollBackCutover" ? ` ${reopenSql(database)};` : "";
  return [
    `The source is unreachable: ${connectionError}\nIf it comes back, run this on it, or the replication slot will fill its disk with WAL: ${cleanupSql(replicationName(target))}${reopenStatement}`,
  ];
}

/** Removes everything that an incomplete copy has created. Safe because the database was empty before the copy. */
export async function removePartialCopy(target: Target): Promise<void> {
  const terminateSessions = "select pg_terminate_backend(pid, 10000) from pg_stat_activity where usename = $1";
  await queryTarget(target, terminateSessions, "postgres", [importerRole]);
  await asSuperuser(target, async (client) => {
    await client.query(`drop owned by ${pg.escapeIdentifier(target.owner)} cascade`);
    await resetConfigTables(client);
  });
}
