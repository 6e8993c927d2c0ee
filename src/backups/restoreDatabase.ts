import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import pg from "pg";
import { say } from "../apply/environment.ts";
import { clusterPlan } from "../commands/clusterPlan.ts";
import { confirm } from "../commands/destroy.ts";
import { isInteractive } from "../commands/pulumi.ts";
import { psqlCommand, run } from "../core/command.ts";
import { type ClusterPlan, entranceScope } from "../core/plan.ts";
import { otherVersionOf } from "../core/postgres/versions.ts";
import { UserError } from "../core/userError.ts";
import { Patroni } from "../nodes/patroni.ts";
import type { Container } from "../place/container.ts";
import { startIsolatedServer } from "../place/isolatedServer.ts";
import { psqlSession, withConnection } from "../place/sql.ts";
import { until } from "../place/until.ts";
import { prepare } from "../toolchain/prepare.ts";
import { borrowCopy } from "./forUpgrades.ts";
import { readTarget, targetOptions } from "./restoreTarget.ts";

export interface RestoreDatabaseOptions {
  readonly stack: string;
  readonly database: string;
  /** By default the moment before the database was dropped. */
  readonly to?: string;
  readonly backup?: string;
  readonly yes?: boolean;
}

/**
 * Point-in-time recovery of one database. PostgreSQL recovers whole clusters only, so a temporary container does that, and the database is
 * dumped from there into the running primary. One of that name that exists is renamed, and kept.
 */
export async function restoreDatabase(options: RestoreDatabaseOptions): Promise<number> {
  const { stack, database, to, backup, yes } = options;
  const target = to === undefined ? undefined : readTarget(to);
  const plan = await clusterPlan(stack);
  refuseUnsupported(plan, database);
  await prepare({ docker: "answers", cluster: stack });
  const { exists, container } = await inspect(plan, database);
  const { rows } = await withConnection(container, (client) => client.query(neededSettings));
  const settings = rows.map(({ option }) => option);
  if (exists && target === undefined) {
    throw new UserError(
      `Database ${database} exists, so --to is required: the time to which it is to be restored, such as --to "2026-12-17 10:00"`,
    );
  }
  const goal = target ? `back to ${target.text}` : "as it was when it was dropped";
  say(`${stack}: database ${database} ${goal}`);
  const question = `Replace the present database ${database}? It is kept under another name; its clients are cut off until the restore ends.`;
  if (exists && !yes && isInteractive() && !(await confirm(question))) {
    say("Nothing was changed.");
    return 1;
  }
  const recovery = [...targetOptions(target, backup), ...(target ? [] : [`--before-drop=${database}`])];
  await using copy = await borrowCopy(plan, entranceScope(plan), say, recovery);
  const limit = await openCopy(copy.container, settings, database, target === undefined);

  // Again, because a failover may have happened meanwhile.
  const primary = await inspect(plan, database);
  const aside = primary.exists
    ? `${database.slice(0, 40)}_until_${new Date().toISOString().replaceAll(/\D/g, "").slice(0, 14)}`
    : "";
  say(`copying ${database} to ${primary.container.name}`);
  const failure = await transfer(copy.container, primary.container, { database, aside, limit });
  if (failure !== undefined) {
    throw new UserError(
      `Database ${database} could not be copied:\n${failure}\n${await describeState(plan, database, aside)}\nRemove that cause and repeat the command, or restore the whole cluster as a new stack with --as NEW, and \`import\` the database from there.`,
    );
  }
  process.stdout.write(`Database ${database} is restored. The other databases were not touched.\n`);
  if (aside) {
    const drop = psqlCommand(primary.container.commands.psql, "postgres", [
      `drop database ${pg.escapeIdentifier(aside)}`,
    ]);
    process.stdout.write(`Its former contents are in the database ${aside}. When you no longer need them: ${drop}\n`);
  }
  return 0;
}

function refuseUnsupported(plan: ClusterPlan, database: string): void {
  const { stack } = plan;
  const asNew = `${run("restore")} --stack ${stack} --as NEW --to TIME`;
  if (!plan.backups) throw new UserError(`Stack ${stack} has no backups: its \`backups\` are turned off.`);
  if (["postgres", "template0", "template1"].includes(database)) {
    throw new UserError(`The cluster itself uses the database ${database}. Restore it into a new stack: ${asNew}`);
  }
  if (plan.logical && database === plan.database) {
    throw new UserError(
      `${database} is published, and its subscribers have to go back with it: use --in-place instead of --database.`,
    );
  }
  if (otherVersionOf(plan))
    throw new UserError(`Stack ${stack} is being upgraded. End that first, or restore into a new stack: ${asNew}`);
}

/** Throws a UserError if there is no primary, or if logical replication uses the database: that would go on with the renamed one. */
async function inspect(plan: ClusterPlan, database: string): Promise<{ container: Container; exists: boolean }> {
  const patroni = new Patroni(plan, entranceScope(plan));
  const leader = await patroni.leader();
  if (leader === undefined) {
    throw new UserError(
      `Stack ${plan.stack} has no running primary. Start it with \`up\`, or restore all of it with --in-place.`,
    );
  }
  const container = patroni.container(leader.name);
  const query = `select array(select slot_name::text from pg_replication_slots where database = datname) as slots,
    exists (select from pg_subscription where subdbid = d.oid) as subscribes from pg_database d where datname = $1`;
  const [found] = (await withConnection(container, (client) => client.query(query, [database]))).rows;
  if (found?.subscribes)
    throw new UserError(`Database ${database} has a subscription, as during \`import --follow\`. End that first.`);
  if (found?.slots.length > 0) {
    const drops = found.slots.map((slot: string) => `select pg_drop_replication_slot('${slot}')`);
    throw new UserError(
      `Database ${database} has replication slots, whose consumers can't follow it back in time. Stop them, and drop the slots: ${psqlCommand(container.commands.psql, "postgres", drops)}\nAfter the restore, \`up --allow-data-loss\` creates the declared ones again.`,
    );
  }
  return { container, exists: found !== undefined };
}

/** What a server needs to start on this cluster's data, and to dump all of its tables. */
const neededSettings = `select format('--%s=%s', name, setting) as option from pg_settings where name in ('shared_preload_libraries',
  'wal_level', 'max_connections', 'max_locks_per_transaction', 'max_prepared_transactions', 'max_replication_slots')`;

/**
 * Starts the restored server, and closes the database for all but superusers: the dump carries that over, so that no client sees a
 * half-restored database. Returns the connection limit that it had.
 */
async function openCopy(
  copy: Container,
  settings: readonly string[],
  database: string,
  isBeforeDrop: boolean,
): Promise<number> {
  await startIsolatedServer(copy, settings);
  return withConnection(copy, async (client) => {
    const { rows } = await client.query("select datname as name, datconnlimit as limit from pg_database");
    const found = rows.find(({ name }) => name === database);
    // `drop database` first marks the database as invalid with this limit, and removes its files with a later WAL record.
    const isDropping = found?.limit === -2;
    if (found === undefined || (isDropping && !isBeforeDrop)) {
      const others = rows.filter((each) => each !== found).map(({ name }) => name);
      throw new UserError(
        `At that moment there was no database ${database}, only ${others.join(", ")}. Nothing was changed. Name another moment with --to.`,
      );
    }
    await client.query("update pg_database set datconnlimit = 0, datallowconn = true where datname = $1", [database]);
    return isDropping ? -1 : found.limit;
  });
}

/** A statement that sets the search_path with which sessions of the database's owner begin. */
async function searchPathOf(server: Container, database: string): Promise<string> {
  const query = `select format('select pg_catalog.set_config(''search_path'', %L, false);', replace(coalesce((
      select option_value from pg_db_role_setting, pg_options_to_table(setconfig)
       where option_name = 'search_path' and setdatabase in (0, d.oid) and setrole in (0, datdba) order by setrole desc, setdatabase desc limit 1
    ), '"$user", public'), '"$user"', datdba::regrole::text)) as statement from pg_database d where datname = $1`;
  return (await withConnection(server, (client) => client.query(query, [database]))).rows[0].statement;
}

/**
 * A dump empties search_path, but the functions of check constraints and generated columns often name others without a schema. So
 * the rows are loaded with the owner's search_path: `sed` removes that line from the second dump's header, before any user's text.
 */
const send = `${psqlSession}; set -eo pipefail; export PGDATABASE=$1
pg_dump --create --no-subscriptions --section=pre-data
printf '%s\\n' "$2"
pg_dump --no-subscriptions --section=data --section=post-data | sed "0,/^SELECT pg_catalog.set_config('search_path'/{//d}"`;

/**
 * Runs in the primary's container, so that it also cleans up when this process dies. Only the stream's last statement opens the
 * database: one that is still closed afterwards is incomplete.
 */
const receive = `${psqlSession}; PGOPTIONS+=" -c statement_timeout=0 -c timescaledb.restoring=on"
sql() { psql -XAtq -v ON_ERROR_STOP=1 -v name="$name" -v aside="$aside" postgres; }
name=$1 aside=$2
[ -z "$aside" ] || sql > /dev/null <<'SQL' || { sql <<< 'alter database :"name" allow_connections true'; exit 1; }
alter database :"name" allow_connections false;
select pg_terminate_backend(pid, 5000) from pg_stat_activity where datname = :'name';
alter database :"name" rename to :"aside";
alter database :"aside" allow_connections true;
SQL
before=$(sql <<< "select oid from pg_database where datname = :'name'")
[ -z "$before" ] || { echo "database $name was created meanwhile" >&2; exit 1; }
exec 3>&1
said=$(psql -XAtq -v ON_ERROR_STOP=1 postgres | tail -n 1)
[ "$said" = restored ] && echo restored && exit
sql <<< 'drop database if exists :"name" with (force)'
[ -z "$aside" ] || sql <<< 'alter database :"aside" rename to :"name"'`;

interface Transfer {
  readonly database: string;
  /** The new name of the present database; empty if there is none. */
  readonly aside: string;
  readonly limit: number;
}

/** Returns the error messages if the copy failed. */
async function transfer(
  copy: Container,
  primary: Container,
  { database, aside, limit }: Transfer,
): Promise<string | undefined> {
  const from = await copy.session(["bash", "-c", send, "send", database, await searchPathOf(copy, database)], {});
  const to = await primary.open(["bash", "-c", receive, "receive", database, aside]);
  const complaints = Promise.all([text(from.errors), text(to.errors)]);
  const feed = async () => {
    const [exitCode] = await Promise.all([from.exitCode, pipeline(from.output, to.input, { end: false })]);
    if (exitCode === 0) to.input.write("analyze;\n\\! echo loaded >&3\n");
    else to.input.end();
  };
  // A receiver that fails closes its input early, and says why.
  const broken = feed().catch((error: Error) => {
    to.input.end();
    return error.message;
  });
  let isRestored = false;
  for await (const line of createInterface({ input: to.output })) {
    // Not sooner: the receiver's buffer may hold hours of index builds, during which the user may interrupt this process.
    if (line === "loaded")
      to.input.end(`alter database ${pg.escapeIdentifier(database)} connection limit ${limit};\nselect 'restored';\n`);
    isRestored = line === "restored";
  }
  from.input.destroy();
  if (isRestored) return undefined;
  return (await complaints).join("").trim() || (await broken) || `the connection to ${primary.name} was lost`;
}

/** After a failed copy. The receiving script cannot clean up if the primary dies, or if a client has taken the database's name. */
async function describeState(plan: ClusterPlan, database: string, aside: string): Promise<string> {
  const patroni = new Patroni(plan, entranceScope(plan));
  const former = aside && ` Its former contents may be in the database ${aside}.`;
  const primary = await until(() => patroni.primary(), {
    timeout: 30_000,
    interval: 200,
    onTimeout: () =>
      new UserError(
        `Stack ${plan.stack} lost its primary while ${database} was copied, and has no new one. That database may be incomplete.${former}`,
      ),
  });
  const container = patroni.container(primary);
  const query = "select datname as name, datconnlimit = 0 as closed from pg_database where datname = any($1)";
  const { rows } = await withConnection(container, (client) => client.query(query, [[database, aside]]));
  const [present, renamed] = [database, aside].map((wanted) => rows.find(({ name }) => name === wanted));
  // Where the former database has its name again, a connection limit of 0 is its own.
  if (!renamed && (aside || !present?.closed)) return "Nothing was changed.";
  const [name, formerName] = [database, aside].map(pg.escapeIdentifier);
  const undo = [
    ...(present ? [`drop database ${name} with (force)`] : []),
    ...(renamed
      ? [`alter database ${formerName} rename to ${name}`, `alter database ${name} allow_connections true`]
      : []),
  ];
  const found = [
    ...(present
      ? [`The database that is now named ${database} is ${present.closed ? "incomplete" : "not the restored one"}.`]
      : []),
    ...(renamed ? [`The former contents are in the database ${aside}.`] : []),
  ];
  return `${found.join(" ")} To undo this: ${psqlCommand(container.commands.psql, "postgres", undo)}`;
}
