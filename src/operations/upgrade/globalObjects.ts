import type { DatabaseError } from "pg";
import { upgradeRole } from "../../cluster/config/patroni.ts";
import { globalObjectsQuery } from "../../features/upgrade/publish.ts";
import { noStatementLogging } from "../../postgres/connections.ts";
import type { Server } from "../../postgres/server.ts";
import { UserError } from "../../util/userError.ts";

/** A row of globalObjects.sql. */
export interface GlobalProperty {
  readonly rank: number;
  readonly database: string | null;
  readonly make: string;
  readonly undo: string | null;
}

const readProperties = (server: Server) => server.rows<GlobalProperty>(`${globalObjectsQuery()} order by rank, age`);

/** Returns the entries of `these` that are missing in `others`. */
function without(these: readonly GlobalProperty[], others: readonly GlobalProperty[]): readonly GlobalProperty[] {
  const known = new Set(others.map(({ make }) => make));
  return these.filter(({ make }) => !known.has(make));
}

/** Adds the source's roles to the target, and removes nothing. The properties of a database come with its copy. */
export async function addRoles(from: Server, to: Server): Promise<void> {
  const missing = without(await readProperties(from), await readProperties(to)).filter(
    ({ database }) => database === null,
  );
  await inPrivateTransaction(to, "commit", () => runAll(to, "make", missing));
}

/** Makes roles, passwords, and the owners, privileges and settings of databases match the source. With `rollback`, this is a dry run. */
export async function syncGlobalObjects(from: Server, to: Server, end: "commit" | "rollback"): Promise<void> {
  const [wanted, current] = await Promise.all([readProperties(from), readProperties(to)]);
  const surplus = without(current, wanted).toReversed();
  if (surplus.length + without(wanted, current).length === 0) return;
  const { roles = [], others = [] } = Object.groupBy(surplus, ({ rank }) => (rank === 1 ? "roles" : "others"));
  await inPrivateTransaction(to, end, async () => {
    await runAll(to, "undo", others);
    // Read the target again: a `revoke … cascade` may have removed more.
    await runAll(to, "make", without(wanted, await readProperties(to)));
    await runAll(to, "undo", roles);
  });
}

/** Runs `work` in one transaction with statement logging off, so that no password verifier reaches a log. */
async function inPrivateTransaction(server: Server, end: string, work: () => Promise<void>): Promise<void> {
  await server.rows(["begin", ...noStatementLogging, "lock_timeout = '5s'"].join("; set local "));
  try {
    await work();
  } catch (error) {
    await server.rows("rollback");
    throw error;
  }
  await server.rows(end);
}

async function runAll(server: Server, action: "make" | "undo", properties: readonly GlobalProperty[]): Promise<void> {
  for (const statement of properties.flatMap((property) => property[action] ?? [])) {
    await server.rows(statement).catch(({ message, detail }: DatabaseError) => {
      const details = [statement.replace(/ password '.*/s, " password …"), message, detail].filter(Boolean).join(": ");
      throw new UserError(`The other PostgreSQL version rejected a statement: ${details}`);
    });
  }
}

/** Settings of the upgrade's role. They override the defaults of a database or of the cluster. */
const roleSettings = [
  "default_transaction_isolation = 'read committed'",
  "default_transaction_read_only = off",
  "event_triggers = off",
  "idle_in_transaction_session_timeout = 0",
  "idle_session_timeout = 0",
  "lock_timeout = 0",
  "role = none",
  "session_replication_role = replica",
  "statement_timeout = 0",
  "temp_file_limit = -1",
  "transaction_timeout = 0",
  "wal_compression = lz4",
];

/**
 * Creates the role with which the other side logs in, using the cluster's certificate. This is the only superuser that can log in over the
 * network, and it exists only during the upgrade.
 */
export async function createUpgradeRole(server: Server): Promise<void> {
  if ((await server.rows(`select from pg_roles where rolname = '${upgradeRole}'`)).length > 0) return;
  await server.rows(`create role ${upgradeRole} login superuser;
    ${roleSettings.map((each) => `alter role ${upgradeRole} set ${each}`).join(";")}`);
}
