import pg from "pg";
import { JobContainer } from "../../docker/job.ts";
import { Shell } from "../../docker/shell.ts";
import { readCatalog } from "../../features/copies/catalog.ts";
import { type RunScript, type Samples, searchForLeaks } from "../../features/copies/leakSearch.ts";
import type { MaskedTable } from "../../features/copies/maskedTables.ts";
import { maskingRole } from "../../features/copies/masks.ts";
import { type NameCondition, rethrowWithoutMessage } from "../../features/copies/safeErrors.ts";
import { serverOptions } from "../../features/copies/serverOptions.ts";
import { cpuShares, noRoom, type Store, storeScript } from "../../features/copies/store.ts";
import { paths } from "../../model/paths.ts";
import { Connections } from "../../postgres/connections.ts";
import { Delegates } from "../../postgres/delegates.ts";
import { startIsolatedServer } from "../../postgres/isolatedServer.ts";
import { Server } from "../../postgres/server.ts";
import { dumpDefinitions } from "../../replication/archive.ts";
import { parallelJobCount, withProgressPolling } from "../../replication/clientTools.ts";
import { withSchemaRestore } from "../../replication/restoreSchema.ts";
import { startMeter } from "../../util/meter.ts";
import type { Progress } from "../../util/progress.ts";
import { UserError, userMessage } from "../../util/userError.ts";
import { copyGlobals } from "./copyGlobals.ts";
import { type Loader, loadRows, restorePostData } from "./loadRows.ts";

interface Load {
  readonly store: Store;
  /** The restored server. */
  readonly source: Server;
  readonly tables: readonly MaskedTable[];
  readonly samples: Samples;
  /** Under which the database's functions find each other. */
  readonly searchPath: string;
  readonly nameCondition: NameCondition;
  /** The empty folder for the base. */
  readonly hostPath: string;
}

/** Overrides production's defaults. Both sessions of a table must write and read its values in the same formats. */
const sessionOptions =
  "-c statement_timeout=0 -c lock_timeout=0 -c transaction_timeout=0 -c idle_session_timeout=0 -c client_min_messages=error -c datestyle=ISO -c intervalstyle=postgres -c extra_float_digits=1 -c lc_monetary=C -c row_security=off";
const disableWrappers =
  "select format('alter foreign data wrapper %I no handler', fdwname) from pg_foreign_data_wrapper";
const setSequences = `select format('select setval(%L, %s)', format('%I.%I', schemaname, sequencename), last_value)
  from pg_sequences where last_value is not null`;
const dumpOptions = [
  "--section=pre-data",
  "--section=post-data",
  `--exclude-schema=${maskingRole}`,
  "--no-subscriptions",
  "--no-large-objects",
  "--no-security-labels",
];

const fullMark = "/tmp/full";

/** Loads the masked rows into a new server, which never sees an original. Leaves it shut down, or throws if the base must not be used. */
export async function loadBase(load: Load, progress: Progress): Promise<void> {
  const { store, source, hostPath } = load;
  const { plan, image, engine } = store;
  const mounts = { volumes: { [paths.dataVolume]: hostPath }, network: `container:${source.container.name}` };
  await using job = await JobContainer.start(
    { stack: plan.stack, purpose: "base", image, cpuShares, ...mounts },
    engine,
  );
  await job.run(["bash", "-c", storeScript(), "base", "guard_disk", fullMark]);
  try {
    await startIsolatedServer(job.container, [...serverOptions(plan), "--wal_level=minimal", "--autovacuum=off"]);
    await using target = new Server(job.container);
    await fill(load, target, progress);
    await job.run(["pg_ctl", "stop", "--silent", "--timeout=3600", "-D", paths.data]);
  } catch (error) {
    const isFull = (await job.container.exec(["test", "-e", fullMark])).exitCode === 0;
    if (!isFull && !(error instanceof UserError || error instanceof pg.DatabaseError)) throw error;
    throw new UserError(
      `${isFull ? noRoom : (error as Error).message}\nThe new base is discarded; any former one stays.`,
    );
  }
}

async function fill(load: Load, target: Server, progress: Progress): Promise<void> {
  const { store, source, tables, searchPath, nameCondition } = load;
  const { database } = store.plan.copies;
  const jobs = await parallelJobCount(target.container);
  const prelude = `set -eo pipefail; export PGDATABASE=${database} PGCLIENTENCODING=UTF8 PGOPTIONS='${sessionOptions}'`;
  const run: Loader["run"] = (script, ...args) => Shell.in(target.container).run(`${prelude}\n${script}`, ...args);
  await copyGlobals(source, target, database);
  const entries = await dumpDefinitions(source.container, ["-d", database, ...dumpOptions]);
  const sessions = { source: await source.client(database), target: await target.client(database) };
  // Planner statistics have originals.
  const definitions = entries.filter(({ type }) => !type.endsWith("STATISTICS DATA"));
  await withSchemaRestore({ ...sessions, entries: definitions }, async (schema) => {
    await progress.step("Copying the schema", async () => {
      // No row has been read yet, but the statement may have literals.
      await schema
        .restoreSection("pre-data")
        .catch((error) => Promise.reject(new UserError(userMessage(error).split("\n")[0])));
      await target.rows((await target.values(disableWrappers, database)).join(";"), database);
      await target.rows((await source.values(setSequences, database)).join(";"), database);
    });
    const loader = { run, nameCondition, jobs, schema };
    const unpopulated = await progress.step("Loading the masked rows and their indexes", (update) =>
      withProgressPolling(meterOf(load, target), update, async () => {
        await using connections = new Connections();
        refuseFailures(await loadRows(loader, tables, searchPath));
        const { views, others } = await restorePostData(loader, (work) =>
          connections.use(target.container, work, database),
        );
        refuseFailures(others);
        return views;
      }),
    );
    // A view of a foreign table cannot be refreshed, which is no reason to refuse the base.
    for (const failure of unpopulated) progress.note(`A materialized view stays unpopulated. ${failure}`);
  });
  await progress.step("Analyzing", () =>
    target.rows("vacuum (analyze)", database).catch(rethrowWithoutMessage("ANALYZE", nameCondition)),
  );
  await progress.step("Searching the base for originals", async () => {
    const search: RunScript = (script, input) => target.container.run(["bash", "-c", `${prelude}\n${script}`], input);
    const catalog = await readCatalog(sessions.target);
    const leaks = await searchForLeaks(search, catalog, load, jobs, new Delegates(sessions.target, "pg_temp"));
    if (leaks.length === 0) return;
    throw new UserError(`The base contains originals of masked columns:\n  ${leaks.join("\n  ")}
Mask the columns on the left. If the values of one on the right are no secret, list it in its table's \`skipSearch\`.`);
  });
}

function refuseFailures(failures: readonly string[]): void {
  if (failures.length > 0)
    throw new UserError(["The masked rows cannot be loaded:", ...failures.toSorted()].join("\n  "));
}

/** The base is at most about as large as the tables that it copies. */
function meterOf({ tables, store }: Load, target: Server): () => Promise<string> {
  const describe = startMeter();
  const parts = tables.flatMap(({ table, isEmpty }) => (isEmpty ? [] : table.parts));
  const total = parts.reduce((sum, { totalBytes }) => sum + totalBytes, 0);
  return async () => {
    const [bytes] = await target.values("select pg_database_size($1)", undefined, [store.plan.copies.database]);
    return describe(Number(bytes), total);
  };
}
