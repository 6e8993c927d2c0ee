import type { Client } from "pg";
import { type ClusterPlan, clientScope } from "../../model/clusterPlan.ts";
import { projectName } from "../../model/clusterSpec.ts";
import type { Connections } from "../../postgres/connections.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { requirePrimary } from "../../postgres/readings.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { UserError } from "../../util/userError.ts";
import { recordedData } from "../dataRecord.ts";
import { explainLoss } from "./volumes.ts";

/**
 * Why the `database` key cannot change: the data is still in `oldName`, so clients would find an empty database.
 * Undefined if `oldName` does not exist, or a database with the new name does.
 */
export async function findRenameConflict(
  oldName: string,
  plan: ClusterPlan,
  connections: Connections,
): Promise<string | undefined> {
  const { database } = plan;
  const patroni = new Patroni(plan, clientScope(plan));
  const remedy = `run \`up\` with \`database: ${oldName}\` first, and then change it to ${database}`;
  const container = await requirePrimary(patroni, connections, remedy);
  const existing = await connections.use(container, (client) => findExistingDatabases(client, [oldName, database]));
  if (!existing.includes(oldName) || existing.includes(database)) return undefined;
  const statements = [
    `alter database "${oldName}" allow_connections false`,
    `select pg_terminate_backend(pid, 5000) from pg_stat_activity where datname = '${oldName}'`,
    `alter database "${oldName}" rename to "${database}"`,
    `alter database "${database}" allow_connections true`,
    `alter role "${oldName}" rename to "${database}"`,
  ];
  return `database = ${database} (was ${oldName}): clients would find an empty database instead of their data.
To rename the existing database, run this command and then \`up\` again. It terminates all sessions, and clients need the new connection string:
  ${psqlCommand(container.commands.psql, "postgres", statements)}
To keep both databases, each with its own connection string: ${projectName}:databases: [{ name: ${oldName} }]`;
}

/**
 * Throws a UserError instead of creating an empty database next to the previous one, or in place of one that is lost
 * (the server then lacks the cluster's roles too). Preflight refuses the same; this covers plain Pulumi and an `up`
 * after `destroy`. In mode logical, it applies to the publisher.
 */
export async function refuseMissingData(plan: ClusterPlan, client: Client, connections: Connections): Promise<void> {
  const oldName = recordedData(plan.stack);
  if (oldName === undefined) return;
  const existing = await findExistingDatabases(client, [oldName, plan.database]);
  const { rowCount } = await client.query("select from pg_roles where rolname = 'backup'");
  if (existing.length + rowCount! === 0) throw new UserError(explainLoss(plan, false));
  if (existing.includes(plan.database) || plan.databases.some(({ name }) => name === oldName)) return;
  const conflict = await findRenameConflict(oldName, plan, connections);
  if (conflict) throw new UserError(conflict);
}

/** Those of `names` that exist as databases. */
export async function findExistingDatabases(client: Client, names: readonly string[]): Promise<readonly string[]> {
  const { rows } = await client.query("select datname as name from pg_database where datname = any($1)", [names]);
  return rows.map(({ name }) => name);
}
