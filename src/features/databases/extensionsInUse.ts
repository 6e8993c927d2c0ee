import pg, { type Client } from "pg";
import { repairFirst } from "../../cluster/guard.ts";
import { buildArgsOf, imageHasExtension } from "../../model/buildArgs.ts";
import type { Declared } from "../../model/change.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { Connections } from "../../postgres/connections.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { requirePrimary } from "../../postgres/readings.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { isRemoved } from "./libraries.ts";

/** Why an edit is refused, if it removes an extension that has dependents, or the files of one that a database still has. */
export async function checkExtensionRemoval(applied: Declared, spec: ClusterSpec, connections: Connections) {
  const remaining = spec.databases.filter(({ remove }) => !remove);
  const afterRemoval = { ...spec, databases: remaining.map((each) => ({ ...each, removedExtensions: [] })) };
  const removes = remaining.some(({ removedExtensions }) => removedExtensions);
  if (!removes && buildArgsOf(applied.spec).EXTENSIONS === buildArgsOf(afterRemoval).EXTENSIONS) return undefined;
  const losesFiles = (name: string) => imageHasExtension(applied.spec, name) && !imageHasExtension(afterRemoval, name);
  const isGivenUp = (database: string, name: string) => losesFiles(name) || isRemoved(spec.databases, database, name);
  const removesNow = applied.spec.databases.some(({ name, extensions }) =>
    extensions.some((each) => isGivenUp(name, each)),
  );
  for (const scope of applied.plan.scopes) {
    const patroni = new Patroni(applied.plan, scope);
    // An addition, or a removal that an earlier `up` has applied, must not block the repair of a stopped cluster.
    if (!removesNow && !(await patroni.leader())) continue;
    const container = await requirePrimary(patroni, connections, repairFirst);
    const databasesQuery = "select datname as name from pg_database where datallowconn and datconnlimit <> -2";
    for (const database of await connections.use(container, (client) => queryNames(client, databasesQuery))) {
      if (spec.databases.some(({ name, remove }) => remove && name === database)) continue;
      const withClient = <T>(work: (client: Client) => Promise<T>) => connections.use(container, work, database);
      const installed = await withClient((client) => queryNames(client, "select extname as name from pg_extension"));
      const toRemove = installed.filter((name) => isGivenUp(database, name));
      if (toRemove.length === 0) continue;
      const drop = `drop extension ${toRemove.map(pg.escapeIdentifier).join(", ")}`;
      const what = `${database} needs ${toRemove.join(", ")}`;
      if (!toRemove.every((name) => isRemoved(spec.databases, database, name))) {
        return `${what}. Declare it there, or first: ${psqlCommand(container.commands.psql, database, [drop])}`;
      }
      const dependentObjects = await withClient((client) => findDependents(client, drop));
      if (dependentObjects) return `${what}. Keep it declared, or first drop what depends on it:\n${dependentObjects}`;
    }
  }
  return undefined;
}

const queryNames = async (client: Client, query: string): Promise<string[]> =>
  (await client.query(query)).rows.map(({ name }) => name);

/** A SQLSTATE. */
export const dependentObjectsStillExist = "2BP01";

/** Tries `drop` and rolls it back. Returns PostgreSQL's list of dependent objects, if any. Blocks clients for at most a second. */
async function findDependents(client: Client, drop: string): Promise<string | undefined> {
  try {
    await client.query(`begin; set local lock_timeout = '1s'; ${drop}`);
    return undefined;
  } catch (error) {
    const { code, detail, message } = error as pg.DatabaseError;
    if (code !== dependentObjectsStillExist) throw error;
    return detail ?? message;
  } finally {
    await client.query("rollback");
  }
}
