import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import pg from "pg";
import type { Container } from "../../docker/container.ts";
import { psqlSession } from "../../postgres/connections.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { UserError } from "../../util/userError.ts";

export interface Replacement {
  readonly database: string;
  /** The name of the copy until it is complete. */
  readonly staging: string;
  /** The new name of the existing database, if there is one at the end. */
  readonly aside: string;
  /** The connection limit that the copy gets once it is complete. */
  readonly limit: number;
}

/**
 * Runs in the primary's container, so that it cleans up even if this process dies. A line on stdin swaps the names in one transaction; the
 * end of stdin drops the copy.
 */
const script = `${psqlSession}; PGOPTIONS+=" -c statement_timeout=0 -c client_min_messages=error"
name=$1 staging=$2 aside=$3 limit=$4
sql() { psql -XAtq -v ON_ERROR_STOP=1 -v name="$name" -v staging="$staging" -v aside="$aside" -v limit="$limit" -v open="$open" postgres; }
taken=$(sql <<< "select 1 from pg_database where datname = :'staging'") || exit
[ -z "$taken" ] || { echo "the temporary name $staging is in use" >&2; exit 1; }
echo ready
read -r && open=$(sql <<< "select datallowconn::text from pg_database where datname = :'name'") &&
  sql > /dev/null <<'SQL' && { echo "restored\${open:+, kept}"; exit; }
select format('alter database %I allow_connections false', datname) from pg_database where datname in (:'name', :'staging') \\gexec
select pg_terminate_backend(pid) from pg_stat_activity where datname in (:'name', :'staging');
begin;
select format('alter database %I rename to %I', datname, :'aside'), format('alter database %I allow_connections true', :'aside')
  from pg_database where datname = :'name' \\gexec
alter database :"staging" rename to :"name";
alter database :"name" allow_connections true connection limit :limit;
commit;
SQL
[ -z "$open" ] || sql <<< 'alter database :"name" allow_connections :open'
sql <<< 'drop database if exists :"staging" with (force)'`;

/**
 * Lets `create` build the staging database, which then takes the place of `database`. Clients use the existing database until then.
 * Returns whether there was one. Throws a UserError.
 */
export async function replaceDatabase(
  primary: Container,
  { database, staging, aside, limit }: Replacement,
  create: () => Promise<void>,
): Promise<boolean> {
  const { input, output, errors } = await primary.open([
    "bash",
    "-c",
    script,
    "replace",
    database,
    staging,
    aside,
    `${limit}`,
  ]);
  const errorOutput = text(errors).catch((error: Error) => error.message);
  const lines = createInterface({ input: output })[Symbol.asyncIterator]();
  const nextLine = async (): Promise<string> => {
    const { value, done } = await lines.next();
    if (done) throw new UserError((await errorOutput).trim() || `the connection to ${primary.name} was lost`);
    return value;
  };
  try {
    await nextLine();
    await create();
    input.write("complete\n");
    return (await nextLine()).endsWith("kept");
  } finally {
    input.end();
    await errorOutput;
  }
}

/** The connection limits of an unfinished copy, by which it is recognized. */
export const stagingLimits = { closed: 0, open: 2 ** 31 - 1 };

/** A row of pg_database. */
export interface DatabaseState {
  readonly name: string;
  readonly allowsConnections: boolean;
  readonly limit: number;
}

/** Describes what a failed replacement has left, with the command that undoes it. The script cannot clean up if the primary dies. */
export function describeFailedCopy(
  databases: readonly DatabaseState[],
  { database, staging, aside }: Omit<Replacement, "limit">,
  psql: string,
): string {
  const [current, copy, previous] = [database, staging, aside].map((wanted) =>
    databases.find(({ name }) => name === wanted),
  );
  if (previous) return `${database} was restored nevertheless. Its previous contents are in the database ${aside}.`;
  // With another limit, that database is not a copy of ours.
  if (!copy || !Object.values(stagingLimits).includes(copy.limit)) return "Nothing was changed.";
  const undo = [`drop database ${pg.escapeIdentifier(staging)} with (force)`];
  const isClosed = current?.allowsConnections === false;
  if (isClosed) undo.push(`alter database ${pg.escapeIdentifier(database)} allow_connections true`);
  const state = `The copy of ${database} is incomplete, and is left as ${staging}.${isClosed ? ` ${database} accepts no connections.` : ""}`;
  return `${state} To undo this: ${psqlCommand(psql, "postgres", undo)}`;
}
