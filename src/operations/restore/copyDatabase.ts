import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import type { Container } from "../../docker/container.ts";
import { paths } from "../../model/paths.ts";
import { psqlSession, withConnection } from "../../postgres/connections.ts";
import { parallelJobCount, withProgressPolling } from "../../replication/clientTools.ts";
import { watchDump } from "../../replication/dumpProgress.ts";
import { withThrottle } from "../../replication/throttle.ts";
import { inParallel } from "../../util/inParallel.ts";
import { startMeter } from "../../util/meter.ts";
import type { Progress } from "../../util/progress.ts";
import { UserError } from "../../util/userError.ts";

const dump = `${paths.dataVolume}/dump`;

/** Returns a statement that sets the database owner's search_path. pg_catalog comes first, because a dump does not qualify its names. */
async function readOwnerSearchPath(server: Container, database: string): Promise<string> {
  const query = `select format('select pg_catalog.set_config(''search_path'', %L, false);', concat_ws(', ', 'pg_catalog', nullif(replace(coalesce((
      select option_value from pg_db_role_setting, pg_options_to_table(setconfig)
       where option_name = 'search_path' and setdatabase in (0, d.oid) and setrole in (0, datdba) order by setrole desc, setdatabase desc limit 1
    ), '"$user", public'), '"$user"', datdba::regrole::text), ''))) as statement from pg_database d where datname = $1`;
  return (await withConnection(server, (client) => client.query(query, [database]))).rows[0].statement;
}

/**
 * Dumps with `$2` jobs, and splits the entries into lists, whose names it prints after the number of their stage. Small tables stay in
 * the dump's order, because those of an extension have their foreign keys already. `restoreInOrder` says why the last stage is serial.
 */
const dumpScript = `${psqlSession}; set -eo pipefail; export PGDATABASE=$1
pg_dump --no-subscriptions --section=data --section=post-data --format=directory --compress=zstd:1 --no-sync --jobs=$2 -f ${dump}
cd ${dump}; mkdir lists
{ echo none; find . -name '*.dat.zst' -size +1M -printf '%f\\n'; } > large
pg_restore --list . | awk -v jobs=$2 'NR == FNR { large[$1]; next } /^;/ { next }
  { list = "4-rest"; id = $1 + 0 }
  $4 == "TABLE" && $5 == "DATA" { list = ((id ".dat.zst") in large) ? "2-table-" id : "1-tables" }
  $4 == "CONSTRAINT" || $4 == "INDEX" && $5 != "ATTACH" { list = "3-indexes-" (indexes++ % (2 * jobs)) }
  { print >> ("lists/" list); close("lists/" list) }' large -
ls lists`;

/**
 * A dump empties search_path, but functions in checks and generated columns often use unqualified names. So rows and indexes are restored
 * with the owner's search_path: `sed` removes the line that empties it from the header, which precedes any user's text.
 */
const listScript = `printf '%s\\n' "$1"
pg_restore -L "${dump}/lists/$2" -f - ${dump} | LC_ALL=C sed "0,/^SELECT pg_catalog.set_config('search_path'/{//d}"`;

const receiveScript = `${psqlSession}; PGOPTIONS+=" -c statement_timeout=0 -c timescaledb.restoring=on"; set -o pipefail
zstd -dq | PGDATABASE=$1 psql -Xq -v ON_ERROR_STOP=1 > /dev/null && echo received`;

/** Runs the SQL that `script` prints in `copy` on the primary. Superusers cannot log in over the network, so the SQL passes through here. */
async function send(copy: Container, primary: Container, database: string, script: string, ...args: readonly string[]) {
  const compressed = `${psqlSession}; set -eo pipefail; { ${script}; } | zstd -1`;
  const receiver = await primary.open(["bash", "-c", receiveScript, "receive", database]);
  const sender = await copy.session(["bash", "-c", compressed, "send", ...args], {});
  const sent = Promise.allSettled([sender.exitCode, text(sender.errors), pipeline(sender.output, receiver.input)]);
  const [answer, errors] = await Promise.all([text(receiver.output), text(receiver.errors)]);
  if (answer !== "received\n") {
    sender.input.destroy();
    throw new UserError(errors.trim() || `the connection to ${primary.name} was lost`);
  }
  const [exit, output] = await sent;
  if (exit.status === "fulfilled" && exit.value === 0) return;
  throw new UserError((output.status === "fulfilled" && output.value.trim()) || "the dump could not be read");
}

export async function readDatabaseSize(server: Container, database: string): Promise<number> {
  const query = "select pg_database_size($1)::float8 as size";
  return (await withConnection(server, (client) => client.query(query, [database]))).rows[0].size;
}

/** Creates a database of the restored server on the primary, under the same name. Throws a UserError. */
export async function copyDatabase(
  copy: Container,
  primary: Container,
  database: string,
  progress: Progress,
): Promise<void> {
  const jobs = await parallelJobCount(primary);
  const searchPath = await readOwnerSearchPath(copy, database);
  const size = await readDatabaseSize(copy, database);
  await send(
    copy,
    primary,
    "postgres",
    "PGDATABASE=$1 pg_dump --create --no-subscriptions --section=pre-data",
    database,
  );
  const readDumped = watchDump(
    copy,
    dump,
    async (sql) => (await withConnection(copy, (client) => client.query(sql), database)).rows,
  );
  const lists = await progress.step("Reading", (update) =>
    withProgressPolling(readDumped, update, () => copy.run(["bash", "-c", dumpScript, "dump", database, `${jobs}`])),
  );
  const load = async () => {
    for (const stage of Map.groupBy(lists.split("\n").filter(Boolean), ([number]) => number).values())
      await inParallel(stage, jobs, (list) => send(copy, primary, database, listScript, searchPath, list));
    await send(copy, primary, database, `printf '%s\\n' "$1" analyze`, searchPath);
  };
  const describe = startMeter();
  const readWritten = async () => describe(await readDatabaseSize(primary, database), size);
  await progress.step("Writing", (update) =>
    withProgressPolling(readWritten, update, () => withThrottle(primary, copy, load)),
  );
}
