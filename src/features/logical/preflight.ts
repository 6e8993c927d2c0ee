import { isDeepStrictEqual } from "node:util";
import type { Client } from "pg";
import { editGuard, type Guards, pass, refuse, repairFirst } from "../../cluster/guard.ts";
import { withoutUnreachableNodes } from "../../docker/clusterContainers.ts";
import type { ClusterPlan, ScopePlan } from "../../model/clusterPlan.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { requirePrimary } from "../../postgres/readings.ts";
import type { PublicationSpec } from "./keys.ts";
import { unprivilegedQuery } from "./privileges.ts";
import { quoteTableName } from "./remedies.ts";
import { describeLocalRows } from "./tableSync.ts";

/** The permanent tables that publications include by name ($1), by schema ($2), or because they have all tables ($3). */
const includedTablesQuery = `select format('%I.%I', nspname, relname) as name
    from pg_class c join pg_namespace n on n.oid = relnamespace
   where c.oid in (select to_regclass(name) from unnest($1::text[]) name)
      or (nspname = any($2) or $3) and relkind in ('r', 'p') and relpersistence = 'p' and not relispartition and c.oid >= 16384
         and not postgres_cluster.is_own(nspname)
         and not exists (select from pg_depend where classid = c.tableoid and objid = c.oid and deptype = 'e')`;

async function listIncludedTables(publisher: Client, publications: readonly PublicationSpec[]): Promise<string[]> {
  const { rows } = await publisher.query<{ name: string }>(includedTablesQuery, [
    publications.flatMap(({ tables }) => tables.map(({ name }) => quoteTableName(name))),
    publications.flatMap(({ schemas }) => schemas),
    publications.some(({ allTables }) => allTables),
  ]);
  return rows.map(({ name }) => name);
}

/** The first of `tables` that is not replicated yet, and has rows. */
async function findLocalRows(subscriber: Client, tables: readonly string[]): Promise<string | undefined> {
  const { rows } = await subscriber.query<{ name: string }>(
    `select name from unnest($1::text[]) name, to_regclass(name) id
      where id is not null and id not in (select relation from postgres_cluster.copies union select srrelid from pg_subscription_rel)`,
    [tables],
  );
  const query = await unprivilegedQuery(subscriber);
  for (const { name } of rows) if ((await query(`select 1 as filled from ${name} limit 1`)).length > 0) return name;
  return undefined;
}

const publishedTo = ({ logical }: ClusterPlan, node: string): PublicationSpec[] =>
  logical!.publications
    .filter(({ subscribers }) => subscribers.includes(node))
    .map((each) => ({ ...each, subscribers: [] }));

export const logicalGuards: Guards = {
  edit: [
    editGuard("whether a subscriber has local rows in a newly published table", async (context) => {
      const { applied, unfinished = [], plan, connections } = context;
      if (!plan.logical || !applied.plan.logical) return pass();
      const reachable = await withoutUnreachableNodes(applied.plan);
      const primaryOf = (scope: ScopePlan) => requirePrimary(new Patroni(reachable, scope), connections, repairFirst);
      for (const scope of reachable.scopes) {
        const node = scope.name;
        const publications = publishedTo(plan, node);
        const isEdited = [applied, ...unfinished].some(
          (old) => !isDeepStrictEqual(publishedTo(old.plan, node), publications),
        );
        if (!isEdited || publications.length === 0) continue;
        const [publisher, container] = await Promise.all([primaryOf(clientScope(reachable)), primaryOf(scope)]);
        const tables = await connections.use(
          publisher,
          (client) => listIncludedTables(client, publications),
          plan.database,
        );
        const table = await connections.use(container, (client) => findLocalRows(client, tables), plan.database);
        if (table) return refuse(describeLocalRows({ node, container, plan }, table));
      }
      return pass();
    }),
  ],
};
