import pg from "pg";
import { type Database, listSwitchoverLosses, readDatabases } from "../../cluster/nodes/unreplicatedData.ts";
import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { psqlOnPrimary, type ScopePlan } from "../../model/clusterPlan.ts";
import { type Finding, fail, pass, unknown } from "../../model/finding.ts";
import {
  describeExhaustedConnections,
  type Evidence,
  type NoAnswer,
  noAnswer,
  permanentLogicalSlots,
  writableNodes,
} from "../../observe/evidence.ts";
import { type Rows, readRows } from "../../observe/rows.ts";
import { logsCommand, psqlCommand } from "../../util/commandLine.ts";
import { ensureDatabases } from "./ensure.ts";
import { examineExtensions, type OutdatedExtension, outdatedExtensionsQuery } from "./extensions.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** By scope: the state of its primary's databases. */
    readonly databases?: Readonly<Record<string, readonly Database[] | NoAnswer>>;
    readonly extensions?: readonly Rows<OutdatedExtension>[];
  }
}

export const databases: RuntimeFeature = {
  async observe(plan, pendingServers) {
    const servers = await pendingServers;
    // A scope with `replicatesFrom` is a copy of another one, and nothing can be repaired there.
    const observed = plan.scopes
      .filter(({ replicatesFrom }) => !replicatesFrom)
      .map(async (scope) => {
        const [primary] = writableNodes({ servers }, scope);
        return primary ? [[scope.name, await readDatabases(containerOf(plan, primary)).catch(noAnswer)] as const] : [];
      });
    const withExtensions = plan.databases.flatMap(({ name, extensions, remove }) =>
      remove || extensions.length === 0 ? [] : [name],
    );
    const extensions = await readRows<OutdatedExtension>(plan, servers, withExtensions, outdatedExtensionsQuery);
    return { databases: Object.fromEntries((await Promise.all(observed)).flat()), extensions };
  },
  examine: (evidence) => [
    ...evidence.plan.scopes.flatMap((scope) => examineDatabases(evidence, scope)),
    ...examineExtensions(evidence),
  ],
  reconcile: ensureDatabases,
};

/** Checks the applications' objects: collation versions, table owners, and data that a switchover would lose. */
function examineDatabases(evidence: Evidence, scope: ScopePlan): Finding[] {
  const [primary] = writableNodes(evidence, scope);
  const observed = evidence.databases?.[scope.name];
  // Exhausted connections have their own finding.
  if (primary === undefined || observed === undefined || describeExhaustedConnections(evidence, scope, primary))
    return [];
  const psql = psqlOnPrimary(evidence.plan, primary);
  if ("noAnswer" in observed)
    return [unknown("databases", observed.noAnswer, logsCommand(evidence.plan.stack, primary), primary)];
  const permanent = permanentLogicalSlots(evidence, scope);
  return observed.flatMap((database) => {
    const { name, outdated, collations } = database;
    const slots = database.slots.filter((slot) => !permanent.includes(slot));
    const losses = scope.nodes.length > 1 ? listSwitchoverLosses({ ...database, slots }, psql) : [];
    const collationFindings = collations.map((collation) => {
      const what = `indexes of ${name} were built with a different version of the collation ${collation.name}, so queries may miss rows: ${collation.indexes.join(", ")}`;
      const reindex = collation.indexes.map((index) => `reindex index concurrently ${index}`);
      const refresh = `alter collation ${collation.name} refresh version`;
      return fail("collation", what, psqlCommand(psql, name, [...reindex, refresh]), primary);
    });
    if (outdated) {
      const quoted = pg.escapeIdentifier(name);
      const statements = [
        `reindex database concurrently ${quoted}`,
        `alter database ${quoted} refresh collation version`,
      ];
      const what = `indexes of ${name} were built with a different version of the database's collation, so queries may miss rows`;
      collationFindings.push(fail("collation", what, psqlCommand(psql, name, statements), primary));
    }
    return [
      ...collationFindings,
      ...examineOwners(database, psql, primary),
      ...losses.map(({ what, keep }) => ({ ...pass("switchover", what, primary), remedy: `to keep them: ${keep}` })),
    ];
  });
}

const maxStatements = 100;

/** Tables of other owners may be intended. But after a restore as superuser, they go unnoticed until a migration fails. */
function examineOwners({ name, owner, foreign }: Database, psql: string, primary: string): Finding[] {
  if (foreign.length === 0) return [];
  const shown = foreign.slice(0, 5).map((table) => `${table.name} (${table.owner})`);
  const more = foreign.length > 5 ? `, and ${foreign.length - 5} more` : "";
  const what = `${owner} owns the database ${name}, but cannot alter these tables, which belong to other roles: ${shown.join(", ")}${more}`;
  const schemas = new Set(foreign.flatMap(({ closedSchema }) => (closedSchema ? [`schema ${closedSchema}`] : [])));
  const objects = [...schemas, ...foreign.map((table) => `table ${table.name}`)];
  const statements = objects.slice(0, maxStatements).map((object) => `alter ${object} owner to ${owner}`);
  const part = objects.length > maxStatements ? `, for the first ${maxStatements}` : "";
  const remedy = `if that is not intended${part}: ${psqlCommand(psql, name, statements)}`;
  return [{ ...pass("owners", what, primary), remedy }];
}
