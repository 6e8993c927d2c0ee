import { once } from "node:events";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import pg, { type Client } from "pg";
import type { Container, Streams } from "../../docker/container.ts";
import { paths } from "../../model/paths.ts";
import { Connections, psqlSession, withConnection } from "../../postgres/connections.ts";
import type { DelegateLogin } from "../../postgres/delegates.ts";
import { setDelegatePassword } from "../../postgres/delegates.ts";
import { Server } from "../../postgres/server.ts";
import type { ArchiveEntry } from "../../replication/archive.ts";
import { readArchive, splitData } from "../../replication/archive.ts";
import { parallelJobCount, setSearchPath, withProgressPolling } from "../../replication/clientTools.ts";
import { watchDump } from "../../replication/dumpProgress.ts";
import { type SchemaRestore, withSchemaRestore } from "../../replication/restoreSchema.ts";
import { withThrottle } from "../../replication/throttle.ts";
import { inParallel } from "../../util/inParallel.ts";
import { startMeter } from "../../util/meter.ts";
import type { Progress } from "../../util/progress.ts";
import { UserError } from "../../util/userError.ts";
import { stagingLimits } from "./replaceDatabase.ts";

const dump = `${paths.dataVolume}/dump`;

/** The database owner's search_path. pg_catalog comes first, because a dump does not qualify its names. */
async function readOwnerSearchPath(server: Container, database: string): Promise<string> {
  const query = `select concat_ws(', ', 'pg_catalog', nullif(replace(coalesce((
      select option_value from pg_db_role_setting, pg_options_to_table(setconfig)
       where option_name = 'search_path' and setdatabase in (0, d.oid) and setrole in (0, datdba) order by setrole desc, setdatabase desc limit 1
    ), '"$user", public'), '"$user"', datdba::regrole::text), '')) as path from pg_database d where datname = $1`;
  return (await withConnection(server, (client) => client.query(query, [database]))).rows[0].path;
}

/** Dumps the database `$1` with `$2` jobs, and prints the files of its large tables. */
const dumpScript = `${psqlSession}; set -e
PGDATABASE=$1 pg_dump --no-subscriptions --format=directory --compress=zstd:1 --no-sync --jobs=$2 -f ${dump}
find ${dump} -name '*.dat.zst' -size +1M -printf '%f\\n'`;

/**
 * A dump empties search_path, but functions in checks and generated columns often use unqualified names. So rows are restored with the
 * owner's search_path: `sed` removes the line that empties it from the header, which precedes any user's text.
 */
const listScript = `printf %s "$1"
pg_restore -L <(printf '%s\\n' "\${@:2}") -f - ${dump} | LC_ALL=C sed "0,/^SELECT pg_catalog.set_config('search_path'/{//d}"`;

/** With a user in `$2`, the first line of stdin is its password. The first line of stdout says that psql has connected. */
const receiveScript = `${psqlSession}; PGOPTIONS+=" -c statement_timeout=0"
if [ -n "$2" ]; then read -r PGPASSWORD; export PGPASSWORD PGUSER=$2 PGHOST=127.0.0.1 PGSSLMODE=require PGOPTIONS="-c client_encoding=UTF8"; fi
PGDATABASE=$1 psql -Xq -v ON_ERROR_STOP=1 -o /dev/null -c '\\echo connected' -f - < <(zstd -dq) && wait $! && echo received`;

async function openReceiver(primary: Container, database: string, login?: DelegateLogin): Promise<Streams> {
  const receiver = await primary.open(["bash", "-c", receiveScript, "receive", database, login?.user ?? ""]);
  if (login) receiver.input.write(`${login.password}\n`);
  await once(receiver.output, "readable");
  return receiver;
}

/** Returns a function that connects a login to the copy. That database admits only superusers, except for these moments. */
function admitLogins(primary: Container, database: string, client: Client): (login: DelegateLogin) => Promise<Streams> {
  const setLimit = (limit: number) =>
    client.query(`alter database ${pg.escapeIdentifier(database)} connection limit ${limit}`);
  let previous: Promise<unknown> = Promise.resolve();
  return (login) => {
    const opening = previous.then(async () => {
      await setLimit(stagingLimits.open);
      return openReceiver(primary, database, login).finally(() => setLimit(stagingLimits.closed));
    });
    previous = opening;
    return opening;
  };
}

/** Runs the SQL that `script` prints in `copy` on the primary. `copy` has no network to the primary, so the SQL passes through here. */
async function send(copy: Container, receiver: Streams, script: string, ...args: readonly string[]): Promise<void> {
  const compressed = `set -eo pipefail; { ${script}; } | zstd -1`;
  const sender = await copy.session(["bash", "-c", compressed, "send", ...args], {});
  const sent = Promise.allSettled([sender.exitCode, text(sender.errors), pipeline(sender.output, receiver.input)]);
  const [answer, errors] = await Promise.all([text(receiver.output), text(receiver.errors)]);
  if (!answer.endsWith("received\n")) {
    sender.input.destroy();
    throw new UserError(errors.trim() || "the connection to the primary was lost");
  }
  const [exit, output] = await sent;
  if (exit.status === "fulfilled" && exit.value === 0) return;
  throw new UserError((output.status === "fulfilled" && output.value.trim()) || "the dump could not be read");
}

const idsOf = (entries: readonly ArchiveEntry[]) => entries.map(({ id }) => `${id}`);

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
  await using from = new Server(copy);
  await using to = new Server(primary);
  await using connections = new Connections();
  const readDumped = watchDump(copy, dump, (sql) => from.rows(sql, database));
  const largeFiles = await progress.step("Reading", (update) =>
    withProgressPolling(readDumped, update, () => copy.run(["bash", "-c", dumpScript, "dump", database, `${jobs}`])),
  );
  await send(copy, await openReceiver(primary, "postgres"), `pg_restore --create -L /dev/null -f - ${dump}`);
  const [source, target] = await Promise.all([from.client(database), to.client(database)]);
  const entries = await readArchive(copy, dump, source);
  const { tables, others } = splitData(entries);
  const large = new Set(largeFiles.split("\n"));
  const admit = admitLogins(primary, database, await to.client());

  const load = async (schema: SchemaRestore, awaitReceivers: () => Promise<void>) => {
    await schema.restoreSection("pre-data");
    for (const [owner, own] of Map.groupBy(tables, ({ owner }) => owner)) {
      const login = await setDelegatePassword(target, await schema.delegateOf(owner));
      const { small = [], big = [] } = Object.groupBy(own, ({ id }) => (large.has(`${id}.dat.zst`) ? "big" : "small"));
      const sendRows = async (list: readonly ArchiveEntry[]) =>
        send(copy, await admit(login), listScript, setSearchPath(searchPath), ...idsOf(list));
      await sendRows(small); // first, because the checks of other tables may read them
      await inParallel(big, jobs, (table) => sendRows([table]));
    }
    await send(copy, await openReceiver(primary, database), listScript, "", ...idsOf(others));
    await schema.restoreAfterRows({
      jobs,
      withSession: (work) => awaitReceivers().then(() => connections.use(primary, work, database)),
    });
    await target.query("analyze");
  };
  const options = {
    source,
    target,
    entries,
    searchPath,
    isFromBackup: true,
    keepsTablespaces: true,
    settings: { "timescaledb.restoring": "on" },
  };
  const describe = startMeter();
  const readWritten = async () => describe(await readDatabaseSize(primary, database), size);
  await progress.step("Writing", (update) =>
    withProgressPolling(readWritten, update, () =>
      withThrottle(primary, copy, (awaitReceivers) =>
        withSchemaRestore(options, (schema) => load(schema, awaitReceivers)),
      ),
    ),
  );
}
