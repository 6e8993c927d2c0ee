import { randomBytes } from "node:crypto";
import pg from "pg";
import { readBackups } from "../../features/backups/readBackups.ts";
import { restoreTemporaryCopy } from "../../features/backups/temporaryCopy.ts";
import { listAppliedRules } from "../../features/copies/appliedRules.ts";
import { bytesOf, readCatalog } from "../../features/copies/catalog.ts";
import { checkRules } from "../../features/copies/checkRules.ts";
import { copyCommand, type PlanWithCopies } from "../../features/copies/feature.ts";
import { sampleOriginals } from "../../features/copies/leakSearch.ts";
import { applyRules, type MaskedTable } from "../../features/copies/maskedTables.ts";
import { isMask, maskFunctionsSql, maskingRole } from "../../features/copies/masks.ts";
import { type Rules, readRules, refuseMistakes } from "../../features/copies/rules.ts";
import { readConditionNames, rethrowWithoutMessage } from "../../features/copies/safeErrors.ts";
import { serverOptions } from "../../features/copies/serverOptions.ts";
import { type Base, cpuShares, openStore, removeLeftovers, type Store } from "../../features/copies/store.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { versionOf } from "../../model/postgres/versions.ts";
import { connect } from "../../postgres/connections.ts";
import { startIsolatedServer } from "../../postgres/isolatedServer.ts";
import { Server } from "../../postgres/server.ts";
import { searchPathQuery } from "../../replication/clientTools.ts";
import { createProgress, type Progress } from "../../util/progress.ts";
import { firstNames } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import { loadBase } from "./loadBase.ts";

/** Builds a new masked base from the backups. The former base stays in use until the new one is complete and has no leak. */
export async function refreshBase(plan: PlanWithCopies): Promise<Base> {
  const rules = readRules(plan);
  refuseMistakes(plan.copies, rules.mistakes);
  try {
    await using store = await openStore(plan);
    await store.call("claim_refresh");
    await store.call("remove_leftovers");
    const { backups } = (await readBackups(plan, plan.backups)).find(({ scope }) => scope === clientScope(plan).name)!;
    await store.call("require_room", `${backups.at(-1)?.bytes ?? 0}`);
    return await buildBase(store, rules, createProgress());
  } finally {
    await removeLeftovers(plan); // the former base or the failed one, and the restored originals
  }
}

async function buildBase(store: Store, rules: Rules, progress: Progress): Promise<Base> {
  const { plan } = store;
  const { database, folder } = plan.copies;
  const time = Date.now();
  // Docker deletes a volume of its own even if this process is killed, but its disk may be too small.
  const dataFolder = folder && (await store.claimFolder("restore")).hostPath;
  await using restored = await progress.step("Restoring the newest backup", (update) =>
    restoreTemporaryCopy(plan, clientScope(plan), update, [], plan.backups, { cpuShares, dataFolder }),
  );
  await startIsolatedServer(restored.container, serverOptions(plan), "127.0.0.1");
  await using source = new Server(restored.container);
  await prepareSource(source, database);
  const client = await source.client(database);
  const { tables, mistakes } = applyRules(rules, await readCatalog(client));
  const [searchPath = ""] = await source.values(`select '${maskingRole}, ' || ${searchPathQuery}`, database);
  const nameCondition = await readConditionNames(restored.container);
  await progress.step("Checking the rules", async () => {
    const masking = await connect(restored.container, database, maskingRole);
    await using _session = { [Symbol.asyncDispose]: () => masking.end() };
    await masking.query(`set search_path = ${searchPath}`);
    for (const table of tables) mistakes.push(...(await checkRules(masking, table, nameCondition)));
    refuseMistakes(plan.copies, mistakes);
  });
  const omitted = firstNames(listWithoutRule(tables));
  if (omitted) progress.note(`Not copied, for lack of a rule: ${omitted}\nTo draft them: ${copyCommand(plan)} --rules`);
  const samples = await progress.step("Sampling originals", () =>
    sampleOriginals(client, tables).catch(rethrowWithoutMessage("Sampling", nameCondition)),
  );
  const target = await store.claimFolder("base");
  await loadBase({ store, source, tables, samples, searchPath, nameCondition, hostPath: target.hostPath }, progress);
  const base = {
    time,
    version: versionOf(plan),
    database,
    rules: listAppliedRules(tables),
    ...describeDifferences(tables),
  };
  await progress.step("Syncing the base to disk", () => store.publishBase(target.name, base));
  return base;
}

/** Each query returns statements that remove from the restored database what must not get into the base. */
const removals = [
  "select format('rollback prepared %L', gid) from pg_prepared_xacts where database = current_database()",
  "select format('drop schema if exists %I cascade', nspname) from pg_namespace where nspname ~ '^postgres_cluster(_|$)'",
  `select format('drop user mapping for %s server %I', case when umid is null or umuser = 0 then 'public' else quote_ident(usename) end, srvname)
     from pg_user_mappings`,
  "select format('alter foreign data wrapper %I no validator', fdwname) from pg_foreign_data_wrapper",
  "select format('alter server %I options (drop %I)', srvname, option_name) from pg_foreign_server, pg_options_to_table(srvoptions)",
];

/** Changes only the restored server. From then on, its network port admits only the masking role, which can read and nothing else. */
async function prepareSource(source: Server, database: string): Promise<void> {
  if (!(await source.databases()).includes(database))
    throw new UserError(`The backups have no database ${database}. Run \`up\`, which creates it.`);
  if ((await source.rows("select from pg_extension where extname = 'timescaledb'", database)).length > 0)
    throw new UserError(`${database} has the extension timescaledb, whose hypertables cannot be masked.`);
  for (const query of removals)
    for (const statement of await source.values(query, database)) await source.rows(statement, database);
  await source.rows(
    `create role ${maskingRole} login bypassrls in role pg_read_all_data;
     grant connect, temporary on database ${pg.escapeIdentifier(database)} to ${maskingRole};
     alter database ${pg.escapeIdentifier(database)} connection limit -1;
     ${maskFunctionsSql(randomBytes(32).toString("hex"))}`,
    database,
  );
  const access = `local all all trust\nhost all ${maskingRole} 127.0.0.0/8 trust\n`;
  await source.container.run(["sh", "-c", `cat > ${paths.data}/pg_hba.conf && pg_ctl reload -D ${paths.data}`], access);
}

const columnsOf = (tables: readonly MaskedTable[]) =>
  tables.flatMap(({ table, columns }) =>
    columns.map(({ column, rule }) => ({ name: `${table.name}.${column.name}`, rule })),
  );

const listWithoutRule = (tables: readonly MaskedTable[]): string[] => [
  ...tables.flatMap(({ table, rule }) => (rule ? [] : table.name)),
  ...columnsOf(tables).flatMap(({ name, rule }) => (rule ? [] : name)),
];

function describeDifferences(tables: readonly MaskedTable[]): Pick<Base, "emptyTables" | "keepsNulls"> {
  // A backup has no rows of an unlogged table.
  const empty = tables.filter(({ table, isEmpty }) => table.isUnlogged || (isEmpty && bytesOf(table) > 0));
  const changed = columnsOf(tables).filter(({ rule }) => rule !== "keep");
  return {
    emptyTables: empty.map(({ table }) => table.name),
    keepsNulls: Object.fromEntries(changed.map(({ name, rule }) => [name, isMask(rule)])),
  };
}
