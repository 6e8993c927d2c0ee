import { isDeepStrictEqual } from "node:util";
import type { Client } from "pg";
import { editGuard, type Guards, pass, refuse, repairFirst } from "../../cluster/guard.ts";
import { containerOf, findUnreachableHosts, withoutUnreachableNodes } from "../../docker/clusterContainers.ts";
import { ignoreNotFound } from "../../docker/container.ts";
import type { ClusterPlan, ScopePlan } from "../../model/clusterPlan.ts";
import { clientScope, containerPlanOf, repositoryContainers } from "../../model/clusterPlan.ts";
import { OwnerReader } from "../../postgres/asOwner.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { requirePrimary } from "../../postgres/readings.ts";
import type { PublicationSpec } from "./keys.ts";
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
  const reader = await OwnerReader.of(subscriber);
  for (const { name } of rows)
    if ((await reader.read(name, `select 1 as filled from ${name} limit 1`)).length > 0) return name;
  return undefined;
}

const publishedTo = ({ logical }: ClusterPlan, node: string): PublicationSpec[] =>
  logical!.publications
    .filter(({ subscribers }) => subscribers.includes(node))
    .map((each) => ({ ...each, subscribers: [] }));

/** A subscriber that starts with an empty volume is a new database, whose WAL does not fit the backups of a removed one of its name. */
const reusedName = editGuard("whether a new subscriber has the name of earlier backups", async ({ applied, plan }) => {
  const isNew = ({ name, replicatesFrom }: ScopePlan) =>
    !replicatesFrom && applied.plan.scopes.every((each) => each.name !== name);
  if (!plan.logical || !plan.backups || !plan.scopes.some(isNew)) return pass();
  const reachable = await withoutUnreachableNodes(plan);
  for (const { name, stanza, nodes } of reachable.scopes.filter(isNew)) {
    const { volume } = containerPlanOf(plan, nodes[0]!).volumeMount!;
    if (await containerOf(plan, nodes[0]!).engine.getVolume(volume).inspect().catch(ignoreNotFound)) continue;
    const commands = [];
    const unreachable = await findUnreachableHosts(applied.plan);
    for (const each of repositoryContainers(applied.plan)) {
      const container = containerOf(applied.plan, each);
      // A repository that cannot be read refuses nothing: this `up` may be its repair, and the verification finds the same conflict.
      if (unreachable.has(containerPlanOf(applied.plan, each).host) || !(await container.inspect())?.State.Running)
        continue;
      const { stdout } = await container.exec(["pgbackrest", "repo-ls", `archive/${stanza}`]);
      if (stdout.includes("archive.info")) commands.push(`${container.dockerCommand("exec")} backup forget ${stanza}`);
    }
    if (commands.length > 0)
      return refuse(`The new subscriber ${name} would start empty, but the repository has the backups of an earlier ${name}. Choose another name, or the host that has its volume ${volume}. If those backups are not needed, delete them and run \`up\` again:
  ${commands.join(" && ")}`);
  }
  return pass();
});

export const logicalGuards: Guards = {
  edit: [
    reusedName,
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
