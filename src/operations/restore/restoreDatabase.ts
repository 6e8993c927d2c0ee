import pg from "pg";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { Container } from "../../docker/container.ts";
import { findDiskShortages } from "../../docker/diskNeeds.ts";
import { readBackups } from "../../features/backups/readBackups.ts";
import { chooseRepository, type RepositoryName } from "../../features/backups/services.ts";
import { restoreTemporaryCopy } from "../../features/backups/temporaryCopy.ts";
import { heldLock, lockCluster } from "../../lock/lockCluster.ts";
import { type ClusterPlan, clientScope, isBeingUpgraded } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { withConnection } from "../../postgres/connections.ts";
import { dropUnusedDelegates } from "../../postgres/delegates.ts";
import { startIsolatedServer } from "../../postgres/isolatedServer.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { loadPlan } from "../../reconcile/loadPlan.ts";
import { prepare } from "../../toolchain/prepare.ts";
import { commandLine, psqlCommand } from "../../util/commandLine.ts";
import { writeStdout } from "../../util/output.ts";
import { createProgress, say } from "../../util/progress.ts";
import { confirm, isInteractive } from "../../util/prompt.ts";
import { until } from "../../util/until.ts";
import { Refusal, UserError } from "../../util/userError.ts";
import { copyDatabase, readDatabaseSize } from "./copyDatabase.ts";
import { suggestOtherRepository } from "./otherRepository.ts";
import { parseRecoveryTarget, parseRepositoryTime, targetOptions } from "./recoveryTarget.ts";
import { type DatabaseState, describeFailedCopy, type Replacement, replaceDatabase } from "./replaceDatabase.ts";

export interface RestoreDatabaseOptions {
  readonly stack: string;
  readonly database: string;
  /** The recovery target. By default, the moment before the database was dropped. */
  readonly to?: string;
  readonly backup?: string;
  readonly repository?: RepositoryName;
  readonly repositoryAt?: string;
  readonly yes?: boolean;
}

/**
 * Point-in-time recovery of one database. PostgreSQL can only recover a whole cluster, so a temporary container does that, and the database
 * is dumped from there into the running primary. An existing database of that name is renamed and kept.
 */
export async function restoreDatabase(options: RestoreDatabaseOptions): Promise<number> {
  const { stack, database, to, backup, yes } = options;
  const target = to === undefined ? undefined : parseRecoveryTarget(to);
  const plan = await loadPlan(stack);
  refuseUnsupported(plan, database);
  const second = options.repository === "second" ? chooseRepository(plan, "second") : undefined;
  const repositoryAt = parseRepositoryTime(options.repositoryAt, second ?? chooseRepository(plan));
  await prepare({ docker: "answers", cluster: stack });
  const { exists, container } = await inspectPrimary(plan, database);
  const { rows } = await withConnection(container, (client) => client.query(neededSettings));
  await withConnection(container, dropUnusedDelegates); // of an interrupted run
  const settings = rows.map(({ option }) => option);
  const isMonthly =
    backup !== undefined &&
    (await readBackups(plan, second)).some(({ monthly }) => monthly.some(({ label }) => label === backup));
  if (exists && target === undefined && !isMonthly) {
    throw new UserError(
      `Database ${database} exists, so --to is required: the time to which it is to be restored, such as --to "2026-12-17 10:00"`,
    );
  }
  const goal = target
    ? `back to ${target.text}`
    : isMonthly
      ? `from the backup ${backup}`
      : "as it was when it was dropped";
  say(`${stack}: restoring database ${database} ${goal}`);
  const question = `Replace the current database ${database}? It is kept under another name; its clients can use it until the restore ends, and are then disconnected.`;
  if (exists && !yes && isInteractive() && !(await confirm(question))) {
    say("Nothing was changed.");
    return 1;
  }
  await using _lock = await lockCluster(plan, "restore --database");
  await heldLock(stack)?.beginCopy();
  const recovery = [...targetOptions(target, backup), ...(target ? [] : [`--before-drop=${database}`])];
  await using copy = await restoreTemporaryCopy(plan, clientScope(plan), say, recovery, second, { repositoryAt }).catch(
    async (error) => {
      throw error instanceof UserError ? new UserError(error.message + (await suggestOtherRepository(options))) : error;
    },
  );
  const limit = await startRestoredServer(copy.container, settings, database, target === undefined);

  // Read again, because a failover may have happened during the recovery.
  const primary = await inspectPrimary(plan, database);
  await requireDiskSpace(plan, copy.container, database);
  const names = { database, limit, ...(await renameForCopy(copy.container, database)) };
  const { staging, aside } = names;
  say(`copying ${database} to ${primary.container.name}`);
  const wasReplaced = await replaceDatabase(primary.container, names, async () => {
    await copyDatabase(copy.container, primary.container, staging, createProgress());
    await heldLock(stack)?.endCopy();
    await inspectPrimary(plan, database); // a slot may have been created meanwhile
  }).catch(async ({ message: failure }: Error) => {
    throw new UserError(
      `Database ${database} could not be copied:\n${failure}\n${await describeState(plan, names)}\nFix the cause and repeat the command, or restore the whole cluster as a new stack with --as NEW, and copy the database from there: ${commandLine("import")} --stack ${stack} --from URL --into NAME`,
    );
  });
  writeStdout(`Database ${database} is restored. The other databases were not touched.\n`);
  if (wasReplaced) {
    const drop = psqlCommand(primary.container.commands.psql, "postgres", [
      `drop database ${pg.escapeIdentifier(aside)}`,
    ]);
    writeStdout(`Its previous contents are in the database ${aside}. When you no longer need them: ${drop}\n`);
  }
  return 0;
}

async function requireDiskSpace(plan: ClusterPlan, copy: Container, database: string): Promise<void> {
  const need = { path: paths.dataVolume, bytes: await readDatabaseSize(copy, database) };
  const shortages = await findDiskShortages([
    ...clientScope(plan).nodes.map((name) => ({ ...need, name, container: containerOf(plan, name) })),
    { ...need, name: "the temporary dump", container: copy, bytes: need.bytes / 2 },
  ]);
  if (shortages.length > 0)
    throw new Refusal(`Not enough disk space for a copy of ${database}: ${shortages.join("; ")}.`);
}

/** Gives the restored database its temporary name, under which its dump then creates it. */
async function renameForCopy(copy: Container, database: string): Promise<Pick<Replacement, "staging" | "aside">> {
  const time = new Date().toISOString().replaceAll(/\D/g, "").slice(0, 14);
  const findCron = "select from pg_extension where extname = 'pg_cron'";
  const { rowCount: hasCron } = await withConnection(copy, (client) => client.query(findCron), database);
  // pg_cron can only be created in `cron.database_name`, and in a database of this name.
  const staging = hasCron ? "contrib_regression" : `restoring_${time}`;
  await withConnection(copy, (client) =>
    client.query(`alter database ${pg.escapeIdentifier(database)} rename to ${staging}`),
  );
  return { staging, aside: `${database.slice(0, 40)}_until_${time}` };
}

function refuseUnsupported(plan: ClusterPlan, database: string): void {
  const { stack } = plan;
  const asNew = `${commandLine("restore")} --stack ${stack} --as NEW --to TIME`;
  if (!plan.backups) throw new UserError(`Stack ${stack} has no backups: its \`backups\` are turned off.`);
  if (["postgres", "template0", "template1"].includes(database)) {
    throw new UserError(`The cluster itself uses the database ${database}. Restore it into a new stack: ${asNew}`);
  }
  if (plan.logical && database === plan.database) {
    throw new UserError(
      `${database} is published, so its subscribers must be restored with it: use --in-place instead of --database.`,
    );
  }
  if (isBeingUpgraded(plan))
    throw new UserError(
      `Stack ${stack} is being upgraded. End the upgrade first, or restore into a new stack: ${asNew}`,
    );
}

/** Throws a UserError if there is no primary, or if logical replication uses the database: replication would stay with the renamed one. */
async function inspectPrimary(plan: ClusterPlan, database: string): Promise<{ container: Container; exists: boolean }> {
  const patroni = new Patroni(plan, clientScope(plan));
  const leader = await patroni.leader();
  if (leader === undefined) {
    throw new UserError(
      `Stack ${plan.stack} has no running primary. Start it with \`up\`, or restore all of it with --in-place.`,
    );
  }
  const container = patroni.container(leader.name);
  const query = `select array(select slot_name::text from pg_replication_slots where database = datname) as slots,
    exists (select from pg_subscription where subdbid = d.oid) as subscribes from pg_database d where datname = $1`;
  const [row] = (await withConnection(container, (client) => client.query(query, [database]))).rows;
  if (row?.subscribes)
    throw new UserError(
      `Database ${database} has a subscription, as during \`import --follow\`. End the subscription first.`,
    );
  if (row?.slots.length > 0) {
    const drops = row.slots.map((slot: string) => `select pg_drop_replication_slot('${slot}')`);
    throw new UserError(
      `Database ${database} has replication slots, whose CDC clients cannot continue after a point-in-time recovery. Stop the clients, and drop the slots: ${psqlCommand(container.commands.psql, "postgres", drops)}\nAfter the restore, \`up --allow-data-loss\` creates the declared ones again.`,
    );
  }
  return { container, exists: row !== undefined };
}

/** The settings that a server needs to start on this cluster's data, and to dump all of its tables. */
const neededSettings = `select format('--%s=%s', name, setting) as option from pg_settings where name in ('shared_preload_libraries',
  'wal_level', 'max_connections', 'max_locks_per_transaction', 'max_prepared_transactions', 'max_replication_slots')`;

/**
 * Starts the restored server, and closes the database to all but superusers. The dump carries that setting over, so that no client sees a
 * half-restored database. Returns the original connection limit.
 */
async function startRestoredServer(
  copy: Container,
  settings: readonly string[],
  database: string,
  isBeforeDrop: boolean,
): Promise<number> {
  await startIsolatedServer(copy, settings);
  return withConnection(copy, async (client) => {
    const { rows } = await client.query("select datname as name, datconnlimit as limit from pg_database");
    const row = rows.find(({ name }) => name === database);
    // `drop database` first marks the database as invalid with this limit, and removes its files with a later WAL record.
    const isDropping = row?.limit === -2;
    if (row === undefined || (isDropping && !isBeforeDrop)) {
      const others = rows.filter((each) => each !== row).map(({ name }) => name);
      throw new UserError(
        `At the recovery target there was no database ${database}, only ${others.join(", ")}. Nothing was changed. Choose another target with --to.`,
      );
    }
    await client.query("update pg_database set datconnlimit = 0, datallowconn = true where datname = $1", [database]);
    return isDropping ? -1 : row.limit;
  });
}

/** Describes what a failed copy has left. Waits for a primary, because a failover may have caused the failure. */
async function describeState(plan: ClusterPlan, names: Replacement): Promise<string> {
  const patroni = new Patroni(plan, clientScope(plan));
  try {
    const primary = await until(() => patroni.primary(), {
      timeout: 30_000,
      interval: 200,
      onTimeout: () => new Error("there is no primary"),
    });
    const container = patroni.container(primary);
    await withConnection(container, dropUnusedDelegates);
    const query = 'select datname as name, datconnlimit as limit, datallowconn as "allowsConnections" from pg_database';
    const { rows } = await withConnection(container, (client) => client.query<DatabaseState>(query));
    return describeFailedCopy(rows, names, container.commands.psql);
  } catch (error) {
    return `An incomplete copy may be left as the database ${names.staging}; that could not be checked: ${(error as Error).message}.`;
  }
}
