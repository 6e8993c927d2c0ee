import { describeError } from "../../docker/describeError.ts";
import { createDatabase } from "../../features/databases/create.ts";
import { ClientTools, defineSource, exportSnapshot } from "../../replication/clientTools.ts";
import {
  type Comparison,
  compareChecksums,
  computeChecksums,
  listChecksumItems,
} from "../../replication/compareData.ts";
import type { Conninfo } from "../../replication/conninfo.ts";
import { abandon, removePartialCopy } from "./abandon.ts";
import { requireFreeWorker } from "./applyWorker.ts";
import {
  createExtensions,
  createRoles,
  readSource,
  requireDiskSpace,
  requireLockCapacity,
  requireNoUnloggedTables,
  requireReadableTables,
  type Source,
  withAdviceForStandby,
} from "./checks.ts";
import { dryRunSchema } from "./dryRun.ts";
import { analyze, dumpSource, restoreIntoTarget } from "./dumpRestore.ts";
import type { OpenSource } from "./openSource.ts";
import { nextStep } from "./phase.ts";
import { startRelay } from "./relay.ts";
import { requireReplicableSource } from "./replicationChecks.ts";
import { publishAndCreateSlot, replicationName, requireUnusedName } from "./sourceObjects.ts";
import { createDisabledSubscription, enableSubscription, stopReplication } from "./subscribe.ts";
import {
  asSuperuser,
  createImporter,
  dropImporter,
  type ImportContext,
  markCopyComplete,
  requireEmptyDatabase,
} from "./target.ts";

interface CopyContext extends ImportContext {
  readonly source: OpenSource;
  readonly follow: boolean;
}

/**
 * Copies one snapshot of the source and compares every row. With `follow`, also starts replicating later changes. On failure,
 * removes what it has created on both sides.
 */
export async function runInitialCopy(context: CopyContext): Promise<Comparison> {
  const { tools, progress } = context;
  let { target } = context;
  const source = await readSource(tools);
  const address = await defineSource(tools, context.source.conninfo, context.source.files);
  await requireReadableTables(tools);
  if (context.follow) await requireReplicableSource(tools, replicationName(target));
  if (source.isStandby) await requireNoUnloggedTables(tools);
  await requireDiskSpace(tools, target, source);
  await requireLockCapacity(tools, target);
  let { step } = await nextStep(target, "from");
  if (step === "createDatabase") {
    await asSuperuser(target, (client) => createDatabase(client, target.database, target.owner), "postgres");
    target = { ...target, isNew: false };
    // The importer role may still name this database, if it was dropped after an interrupted copy.
    ({ step } = await nextStep(target, "from"));
  }
  if (step === "restartCopy") {
    progress.note("An earlier import was interrupted. Starting over.");
    // The relay to the source accepts connections only from the cluster's network.
    const { plan, image, container } = target;
    await using clusterTools = await ClientTools.open(plan.stack, image, plan.network, container.engine);
    for (const line of await abandon(clusterTools, target)) progress.note(line);
  }
  await requireEmptyDatabase(target);
  if (context.follow) await requireUnusedName(tools, replicationName(target));
  if (context.follow) await requireFreeWorker(target);
  try {
    const comparison = await copyAndCompare(context, source, address);
    await (context.follow ? markCopyComplete : dropImporter)(target);
    return comparison;
  } catch (error) {
    // Lets the cleanup run after Ctrl-C, which blocks the client tools.
    await tools.resume();
    if (context.follow) {
      const cleanupError = await stopReplication(tools, target).then(() => undefined, describeError);
      if (cleanupError !== undefined) {
        progress.note(
          `The publication and slot ${replicationName(target)} may still exist on the source. To remove them, run the same command again, or --abandon. The cleanup failed with: ${cleanupError}`,
        );
        throw error;
      }
    }
    const cleanUpTarget = async () => {
      await removePartialCopy(target);
      await dropImporter(target);
    };
    const cleanupError = await cleanUpTarget().then(() => undefined, describeError);
    progress.note(
      cleanupError === undefined
        ? "The partial copy was removed."
        : `The partial copy is still in the target. To remove it, run the same command again, or --abandon. The cleanup failed with: ${cleanupError}`,
    );
    throw source.isStandby ? withAdviceForStandby(error) : error;
  }
}

async function copyAndCompare(context: CopyContext, source: Source, address: Conninfo): Promise<Comparison> {
  const { tools, target, follow, jobs, progress } = context;
  const name = replicationName(target);
  const fromNodes = follow ? await startRelay(tools, target, address) : undefined;
  await progress.step("Creating the schema in a dry run", () => prepareAndDryRun(context, source));
  if (fromNodes) {
    await createDisabledSubscription(target, context.source, fromNodes);
    progress.note(
      `Creating a publication and a replication slot on the source, both named ${name}. They remain until --finish or --abandon.`,
    );
  }
  using sourceSession = await tools.session("source", follow ? " replication=database" : "");
  const snapshot = await (follow
    ? progress.step("Waiting for open transactions of the source", () =>
        publishAndCreateSlot(tools, name, sourceSession, progress.note),
      )
    : exportSnapshot(sourceSession));
  await progress.step("Reading", (update) => dumpSource(context, snapshot, update));
  const items = await listChecksumItems(tools);
  // The source is idle during the restore, so its checksums are computed meanwhile.
  const hashSource = async () => {
    const sums = await computeChecksums(tools, "source", snapshot, items, Math.ceil(jobs / 2));
    await sourceSession.queryValue("rollback; select 1;"); // releases the snapshot, which holds back vacuum
    return sums;
  };
  const [sourceSums] = await progress.step("Writing", (update) =>
    Promise.all([hashSource(), restoreIntoTarget(context, source, update)]),
  );
  using targetSession = await tools.session("target");
  const targetSnapshot = await exportSnapshot(targetSession);
  if (fromNodes) await enableSubscription(tools, target);
  return await progress.step("Comparing every row", async (update) => {
    const [targetSums] = await Promise.all([
      computeChecksums(tools, "target", targetSnapshot, items, jobs, update),
      analyze(tools, jobs),
    ]);
    return compareChecksums(sourceSums, targetSums);
  });
}

async function prepareAndDryRun({ tools, target, progress }: CopyContext, source: Source): Promise<void> {
  await createImporter(tools, target, true);
  await createExtensions(target, source);
  const roles = await createRoles(target, source.roles);
  await dryRunSchema(tools, target);
  if (roles.length > 0)
    progress.note(
      `Created these roles of the source. They keep their privileges, but cannot log in until they are declared in the stack file: ${roles.join(", ")}.`,
    );
  if (source.leftOut.length > 0)
    progress.note(`Not copied, because they would become active on the target: ${source.leftOut.join(", ")}.`);
}
