import pg from "pg";
import { type ClientTools, withProgressPolling } from "../../replication/clientTools.ts";
import { watchDump } from "../../replication/dumpProgress.ts";
import { restoreInOrder } from "../../replication/restoreInOrder.ts";
import { withThrottle } from "../../replication/throttle.ts";
import { startMeter } from "../../util/meter.ts";
import { UserError } from "../../util/userError.ts";
import type { Source } from "./checks.ts";
import { dumpConfigTables, restoreConfigTables } from "./extensionConfig.ts";
import { grantStatements } from "./privileges.ts";
import { copySettings } from "./settings.ts";
import { type ImportContext, queryTarget, type Target } from "./target.ts";

/** Restores as the role `$1`, which then owns every object. The source's tablespaces do not exist on the target. */
export const restoreCommand = `pg_restore --role="$1" --no-owner --no-acl --no-tablespaces --exit-on-error`;

/** The archive entries that only a superuser could create, identified by their OIDs in the source. Written by `dryRunSchema`. */
export const skipListFile = "/tmp/left-out";

/**
 * A script that writes the entries to restore from the archive `$2` to /tmp/list. It omits schemas that exist already (extensions
 * needed them), by their OIDs in the source; event triggers, which would fire; and user mappings: see `userMappingStatements`.
 */
export async function restoreListScript(tools: ClientTools, target: Target): Promise<string> {
  const rows = await queryTarget(target, "select nspname from pg_namespace");
  const names = rows.map(({ nspname }) => pg.escapeLiteral(nspname)).join(", ");
  const schemas = (await tools.values("source", `select oid from pg_namespace where nspname in (${names})`)).join("|");
  return `{ touch ${skipListFile}; pg_restore --list "$2" | grep -Ev '^[0-9]+; [0-9]+ [0-9]+ (EVENT TRIGGER|USER MAPPING) |^[0-9]+; 2615 (${schemas}) ' |
    grep -vFf ${skipListFile} > /tmp/list; }`;
}

/** Extensions are created before the restore. Publications, subscriptions and security labels are not imported. */
export const dumpCommand =
  "pg_dump -d service=source --no-publications --no-subscriptions --no-security-labels --exclude-extension='*'";

/** Policies are restored last: one that also applies to the owner would hide rows from the validation of a foreign key. */
const policyEntries = "^[0-9]+; [0-9]+ [0-9]+ (POLICY|ROW SECURITY) ";

/** For statements that the owner may lack the privilege to run. `describeDifferences` later reports what is missing. */
const psqlIgnoringErrors = "psql -Xq -d service=target -o /dev/null 2> /dev/null -f";

/** Dumps the source as of `snapshot`, from `pg_export_snapshot`, into /tmp/dump. */
export async function dumpSource({ tools, jobs }: ImportContext, snapshot: string, update: (detail: string) => void) {
  const readProgress = watchDump(tools.container, "/tmp/dump", (sql) => tools.rows("source", sql));
  const script = `rm -rf /tmp/dump; ${dumpCommand} -Fd --compress=lz4 -j "$1" --snapshot="$2" -f /tmp/dump`;
  await withProgressPolling(readProgress, update, () => tools.run(script, `${jobs}`, snapshot));
  await dumpConfigTables(tools, snapshot);
}

/** Restores the dump with parallel jobs: rows, then indexes and constraints. Then copies privileges and session settings. */
export async function restoreIntoTarget(
  { tools, target, jobs }: ImportContext,
  source: Source,
  update: (detail: string) => void,
) {
  const { database, owner } = target;
  const describe = startMeter();
  const readProgress = async () => {
    const rows = await queryTarget(target, "select pg_database_size($1)::float8 as size", "postgres", [database]);
    return describe(rows[0]!.size, source.size);
  };
  const script = `${await restoreListScript(tools, target)}
    grep -Ev '${policyEntries}' /tmp/list > /tmp/first; grep -E '${policyEntries}' /tmp/list > /tmp/last
    ${restoreCommand} -d service=target --section=pre-data -L /tmp/first "$2" &&
    ${psqlIgnoringErrors} /tmp/mappings &&
    ${restoreInOrder(`${restoreCommand} -d service=target --section=data --section=post-data "$2"`, "/tmp/first", jobs)} &&
    ${restoreCommand} -d service=target -L /tmp/last "$2"`;
  const load = () => withThrottle(target.container, tools.container, () => tools.run(script, owner, "/tmp/dump"));
  await withProgressPolling(readProgress, update, load).catch((error) => {
    if (!(error instanceof UserError)) throw error;
    const advice =
      violationAdvice.find(([pattern]) => pattern.test(error.message))?.[1] ?? adviseRefresh(error.message)[0];
    throw advice ? new UserError(`${error.message}\n${advice}`) : error;
  });
  await restoreConfigTables(tools);
  await tools.write("/tmp/rights", await grantStatements(tools, target, "/tmp/dump"));
  await tools.run(`${psqlIgnoringErrors} /tmp/rights`);
  await copySettings(tools, target);
}

export const refreshAdvice = `The import refreshes materialized views by running their queries. Fix the view on the source, and import again. Or leave all materialized views empty and refresh them later: take a dump (pg_dump -Fc -f old.dump …), convert it to old.sql with this command, and import old.sql:
  pg_restore -l old.dump | grep -v ' MATERIALIZED VIEW DATA ' > old.list && pg_restore -L old.list -f old.sql old.dump`;

/** Advice if pg_restore's `errors` show that a materialized view could not be refreshed. */
export const adviseRefresh = (errors: string): string[] =>
  /^Command was: REFRESH MATERIALIZED VIEW /m.test(errors) ? [refreshAdvice] : [];

const corruptIndexAdvice =
  "The source has these duplicate rows despite the same unique index, so that index is corrupt, as can happen after an operating system upgrade. It also hides the duplicates from queries. To find them all: `set enable_indexscan = off; set enable_bitmapscan = off; select COLUMNS from TABLE group by COLUMNS having count(*) > 1`. Delete the duplicates on the source, in that same session, until `reindex database` succeeds, and import again.";

const orphanRowsAdvice =
  "The source has orphaned rows despite the same foreign key, as happens after a delete with triggers disabled. Other foreign keys may be violated too. Delete the rows on the source; or, to keep them, drop the foreign key there and add it again as shown above, followed by `not valid`. Then import again.";

const checkViolationAdvice =
  "The source has this row despite the same check constraint: a check runs only when a row is written, and may depend on the time or on a function that has changed since. Fix such rows on the source; or, to keep them, drop the constraint there and add it again with `not valid`. Then import again.";

/** pg_restore's errors for rows that violate the source's own constraints, each with its advice. */
const violationAdvice: readonly (readonly [RegExp, string])[] = [
  [/could not create unique index/, corruptIndexAdvice],
  [/violates foreign key constraint/, orphanRowsAdvice],
  [/violates check constraint/, checkViolationAdvice],
];

/** vacuumdb and autovacuum skip partitioned tables. One with a foreign partition is left out: it would query another server. */
const analyzePartitionedTables = `select format('analyze %s', oid::regclass) from pg_class c where relkind = 'p' and not relispartition
  and not exists (select from pg_partition_tree(c.oid) join pg_foreign_table on ftrelid = relid) \\gexec`;

/** Removes the dump and collects planner statistics, without which the first queries would be slow. */
export async function analyze(tools: ClientTools, jobs: number): Promise<void> {
  await tools.run(`rm -rf /tmp/dump; vacuumdb -d service=target --analyze-only -j ${jobs} -q`);
  await tools.text("target", analyzePartitionedTables);
}
