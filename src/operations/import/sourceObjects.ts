import pg from "pg";
import type { ClientTools, PsqlSession } from "../../replication/clientTools.ts";
import { createSlotWithSnapshot, reportingBlockers, sourceLockTimeoutMs } from "../../replication/snapshot.ts";
import { dropSlot } from "../../replication/subscription.ts";
import { shellQuote } from "../../util/commandLine.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { adviseReplicaIdentity, createPublication } from "./replicationChecks.ts";
import type { Target } from "./target.ts";
import { reopenSql } from "./target.ts";

/** The name of the publication and the slot on the source. It includes stack and database, since several may import one source. */
export const replicationName = ({ plan, database }: Pick<Target, "plan" | "database">): string =>
  `import_${plan.stack}_${database}`
    .toLowerCase()
    .replaceAll(/[^a-z0-9_]/g, "_")
    .slice(0, 58);

/** The temporary slot that exports the snapshot for the initial copy. */
export const temporarySlotName = (name: string) => `${name}_copy`;

/** Throws a UserError if the source has a slot or publication of this name. The target's own leftovers are removed by now. */
export async function requireUnusedName(tools: ClientTools, name: string): Promise<void> {
  const query = `select (select coalesce(string_agg(format('select pg_drop_replication_slot(%L);', slot_name), ' '), '') from pg_replication_slots
      where slot_name in ('${name}', '${temporarySlotName(name)}')) as slots, exists (select from pg_publication where pubname = '${name}') as publication`;
  const existing = await tools.row<{ slots: string; publication: boolean }>("source", query);
  if (existing.slots === "" && !existing.publication) return;
  const drop = [existing.slots, existing.publication && `drop publication ${name};`].filter(Boolean).join(" ");
  throw new UserError(`The source already has a replication slot or publication named ${name}. It belongs to another cluster with the same stack name, which may no longer exist. Nothing was changed.
If that cluster is gone, run this on the source, and import again: ${drop}`);
}

/**
 * Creates the publication and a slot, and returns the slot's snapshot: a copy of it plus the slot's changes is complete. The slot
 * is temporary and ends with `session`, so that an interrupted import never fills the source's disk.
 */
export async function publishAndCreateSlot(
  tools: ClientTools,
  name: string,
  session: PsqlSession,
  say: (line: string) => void,
): Promise<string> {
  const publish = async () => {
    const unidentified = await createPublication(tools, name, true);
    if (unidentified?.length)
      throw new UserError(
        `The source has changed, and is no longer ready for an online migration.\n${adviseReplicaIdentity(unidentified).join("\n")}`,
      );
    return unidentified;
  };
  const onTimeout = () => new UserError("Timed out waiting for table locks on the source.");
  await reportingBlockers(tools, lockHolders, say, () =>
    until(publish, { timeout: sourceLockTimeoutMs, interval: 500, onTimeout }),
  );
  const slot = `${temporarySlotName(name)} TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT`;
  return createSlotWithSnapshot(tools, session, slot, say);
}

/** The processes that block `create publication`, whose table lock is compatible only with reading and changing rows. */
const lockHolders = `array(select coalesce(pid, 0) from pg_locks where granted and locktype = 'relation' and relation >= 16384
  and database = (select oid from pg_database where datname = current_database()) and mode !~ '^(AccessShare|RowShare|RowExclusive)Lock')`;

/** Drops the import's slots and publication on the source. */
export async function removeFromSource(tools: ClientTools, name: string): Promise<void> {
  await dropSlot((sql) => tools.text("source", sql), name, temporarySlotName(name));
  await tools.text("source", `drop publication if exists ${name}`);
}

/** The equivalent of `removeFromSource` for an operator to run, if the source is unreachable. */
export const cleanupSql = (name: string): string =>
  `select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = '${name}'; drop publication if exists ${name};`;

/**
 * The source's client sessions, except the import's. Without superuser or `pg_read_all_stats`, `backend_type` and `backend_start`
 * of other roles are null: every such process then counts as a client, unless it is a WAL sender.
 */
const clientSessions = `from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid() and usesysid is not null
  and coalesce(backend_type = 'client backend', pid not in (select pid from pg_stat_replication))
  and application_name <> 'postgres-cluster import'`;

/** Statements that reset role settings which would override the database's read-only default. Ignores a provider's superuser. */
const readOnlyOverridesQuery = `select format('alter role %I%s reset default_transaction_read_only;', rolname,
    case when setdatabase <> 0 then format(' in database %I', current_database()) end) as statement
  from pg_db_role_setting join pg_roles r on r.oid = setrole, pg_options_to_table(setconfig)
  where setdatabase in (0, (select oid from pg_database where datname = current_database()))
    and case option_name when 'default_transaction_read_only' then not option_value::bool end
    and rolcanlogin and has_database_privilege(r.oid, current_database(), 'connect')
    and (not rolsuper or current_setting('is_superuser')::bool)`;

/** Checks, before writes pause, that `closeForWrites` can stop every writer. Throws a UserError if not. */
export async function requireClosableSource(tools: ClientTools): Promise<void> {
  const obstacles = await tools.row<{ prepared: string[]; others: string[]; undo: string[]; user: string }>(
    "source",
    `select (select coalesce(json_agg(gid), '[]') from pg_prepared_xacts where database = current_database()) as prepared,
       (select coalesce(json_agg(statement), '[]') from (${readOnlyOverridesQuery}) each) as undo, quote_ident(current_user) as user,
       (select coalesce(json_agg(distinct usename), '[]') ${clientSessions} and not (select rolsuper from pg_roles where rolname = current_user)
          and not (pg_has_role(usesysid, 'usage') or pg_has_role('pg_signal_backend', 'usage') and not (select rolsuper from pg_roles where oid = usesysid))) as others`,
  );
  if (obstacles.prepared.length > 0)
    throw new UserError(
      `The source has prepared transactions, which could still be committed: ${obstacles.prepared.join(", ")}. End them first: commit prepared '…', or rollback prepared '…'. Nothing was changed.`,
    );
  if (obstacles.others.length > 0)
    throw new UserError(
      `The import's user lacks the privilege to terminate the sessions of ${obstacles.others.join(", ")} on the source. Nothing was changed. End them yourself, or as a superuser there: grant pg_signal_backend, pg_read_all_stats to ${obstacles.user};`,
    );
  if (obstacles.undo.length > 0)
    throw new UserError(
      `Some roles of the source turn off default_transaction_read_only, so they could keep writing after the cutover. Nothing was changed. Reset the setting on the source, and run this command again: ${obstacles.undo.join(" ")}`,
    );
}

/** Makes new sessions of the source read-only, and terminates the older ones. This survives a restart, until `reopenSql` is run. */
export async function closeForWrites(session: PsqlSession, database: string): Promise<void> {
  const name = pg.escapeIdentifier(database);
  const since = await session.queryValue(
    `alter database ${name} set default_transaction_read_only = on; select clock_timestamp()::text;`,
  );
  const existingPids = await session.queryValue(`select coalesce(array_agg(pid), '{}') ${clientSessions};`);
  await until(
    async () => {
      const terminate = `select count(pg_terminate_backend(pid)) ${clientSessions} and coalesce(backend_start <= '${since}', pid = any('${existingPids}'));`;
      return (await session.queryValue(terminate)) === "0" || undefined;
    },
    {
      timeout: 10_000,
      interval: 10,
      onTimeout: () => new UserError("Writable sessions on the source did not terminate within 10 s."),
    },
  );
}

export const reopenSource = (tools: ClientTools, database: string): Promise<string> =>
  tools.text("source", reopenSql(database));

/** For an operator, to run in another database. Also blocks superusers, and sessions that override read-only mode. */
export const blockConnectionsSql = (database: string): string =>
  `alter database ${pg.escapeIdentifier(database)} allow_connections false; select pg_terminate_backend(pid) from pg_stat_activity where datname = ${pg.escapeLiteral(database)};`;

/** A shell command for an operator. It needs PGOPTIONS, because a read-only session cannot run `alter database`. */
export function reopenCommand(address: string, database: string): string {
  return `PGOPTIONS='-c default_transaction_read_only=off' psql '${address}' -c ${shellQuote(reopenSql(database))}`;
}
