import pg from "pg";
import { formatBytes } from "../core/units.ts";
import { jobsOn, type Toolbox, watching } from "../importing/toolbox.ts";
import { upgrader } from "../nodes/render/patroni.ts";
import type { Server } from "./sides.ts";

/** Behind the name of a service. */
export const asUpgrader = ` user=${upgrader}`;

type Update = (detail: string) => void;

/** Reads the toolbox's source, as a snapshot has it, or as it is now. Jobs of pg_cron come when the writes move. */
export async function dump(tools: Toolbox, update: Update, snapshot?: string): Promise<void> {
  const script = `rm -rf /tmp/dump; pg_dump -d "service=source${asUpgrader}" --format=directory --compress=lz4 --no-sync -f /tmp/dump \\
    --no-subscriptions --exclude-table-data=cron.job --jobs="$1" \${2:+"--snapshot=$2"}`;
  const measure = async () => `${formatBytes(Number.parseInt(await tools.run("du -sb /tmp/dump"), 10))} compressed`;
  const jobs = await jobsOn(tools.container.engine);
  await watching(measure, update, () => tools.run(script, `${jobs}`, snapshot ?? ""));
}

const restoring = "pg_restore --exit-on-error --no-tablespaces /tmp/dump";

/**
 * Rows are written by who is no superuser, since a check or a generated column calls functions of its table's owner. Rights come after
 * them, and may then keep him from those functions.
 */
const inThreeParts = `set -e; cd /tmp
entry='^[0-9]+; [0-9]+ [0-9]+'
pg_restore --list dump > all
pg_restore --list --section=pre-data dump | sed -E "/$entry (DEFAULT )?ACL /d" > first
sed -En "/^[0-9]+; 0 [0-9]+ TABLE DATA /p" all > rows
cat first rows | awk 'NR == FNR { done[$1]; next } !($1 in done)' - all > last
${restoring} -L first -d "service=target${asUpgrader}" --transaction-size=200
${restoring} -L rows -d service=target --jobs="$1"
${restoring} -L last -d "service=target${asUpgrader}" --jobs="$1"
rm -r dump`;

/** Makes the database that was dumped, with its locale, and all in it with its owner and rights. */
export async function restore(tools: Toolbox, to: Server, database: string, update: Update): Promise<void> {
  await tools.run(`${restoring} --create -L /dev/null -d "service=target${asUpgrader} dbname=postgres"`);
  // As any role, it would be held to a limit of connections.
  await to.rows(`alter database ${pg.escapeIdentifier(database)} connection limit -1`);
  const size = "select pg_database_size($1)::float8";
  const measure = async () => formatBytes((await to.values<number>(size, "postgres", [database]))[0]!);
  const jobs = await jobsOn(tools.container.engine);
  await watching(measure, update, () => tools.run(inThreeParts, `${jobs}`));
}

/** Without statistics, the first queries would be slow. Partitioned tables have some of their own. */
export const analyze = (tools: Toolbox, side: "source" | "target"): Promise<string> =>
  tools.text(side, "analyze", asUpgrader);
