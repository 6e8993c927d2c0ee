import type { Client } from "pg";
import type { Container } from "../../docker/container.ts";
import type { ArchiveEntry } from "../../replication/archive.ts";
import { dumpDefinitions } from "../../replication/archive.ts";
import { inTransaction, maxLockWaitMs, withLockRetry } from "../../replication/lockWaits.ts";
import { restoreSchema } from "../../replication/restoreSchema.ts";
import { createMissingRoles } from "../../replication/subscription.ts";
import { UserError } from "../../util/userError.ts";
import { publisherConninfo, type Subscriber } from "./subscriber.ts";

/** Copies the publisher's current schema to a new subscriber, in one transaction. */
export async function copySchema({ plan, container, node, local, publisher }: Subscriber): Promise<void> {
  const systemIdQuery = "select system_identifier::text as id from pg_control_system()";
  const { id } = (await publisher.client.query(systemIdQuery)).rows[0];
  const { rows } = await local.client.query("select publisher from postgres_cluster.origin");
  if (rows[0]?.publisher === id) return;
  if (rows.length > 0) {
    throw new UserError(`${node} was subscribed to a previous publisher whose data is gone, so ${node} may hold the only remaining copy.
Save the data that you need. Then recreate the node: ${container.dockerCommand("rm -f")}; ${container.dockerCommand("volume rm")}-data; and run \`up\`.`);
  }
  await createMissingRoles(local.client, await listRoles(publisher.client));
  const { entries, queue } = await readSchemaAndQueue(publisher.client, container, publisherConninfo(plan));
  await inTransaction(local, async () => {
    await restoreSchema({ source: publisher.client, target: local.client, entries, keepsTablespaces: true });
    // The queued statements are part of the schema already, so they are stored but not run.
    await local.client.query("set local postgres_cluster.running = on");
    await local.client.query(
      `insert into postgres_cluster.statements overriding system value
         select * from json_populate_recordset(null::postgres_cluster.statements, $1)`,
      [queue],
    );
    await local.client.query("insert into postgres_cluster.origin values ($1)", [id]);
  });
  local.say(`${node}: copied the publisher's schema`);
}

/**
 * Reassigns to the database owner the objects of the publisher's other roles, where these are mere placeholders on the subscriber (no
 * login, no members). Replicated DDL runs as the owner, and could not alter those objects otherwise.
 */
export async function reassignToOwner({ plan, local, publisher }: Subscriber): Promise<void> {
  const { rows } = await local.client.query(
    `select distinct format('reassign owned by %I to %I', rolname, $2::text) as statement from pg_roles r join pg_shdepend on refobjid = r.oid
      where deptype = 'o' and dbid = (select oid from pg_database where datname = current_database()) and not (rolcanlogin or rolsuper)
        and not exists (select from pg_auth_members where roleid = r.oid) and rolname = any($1) and rolname <> $2`,
    [await listRoles(publisher.client), plan.owner],
  );
  for (const { statement } of rows) await withLockRetry(local, () => local.client.query(statement), maxLockWaitMs);
}

export async function listRoles(client: Client): Promise<readonly string[]> {
  const { rows } = await client.query(
    "select rolname as name from pg_roles where rolname !~ '^(pg|postgres_cluster)_'",
  );
  return rows.map(({ name }) => name);
}

/** Reads both from one snapshot, because the application may migrate at any time. */
async function readSchemaAndQueue(publisher: Client, container: Container, conninfo: string) {
  await publisher.query("begin isolation level repeatable read");
  try {
    const { rows } = await publisher.query(
      "select pg_export_snapshot() as snapshot, (select json_agg(s)::text from postgres_cluster.statements s) as queue",
    );
    const [{ snapshot, queue }] = rows;
    return { entries: await dumpSchema(container, conninfo, [`--snapshot=${snapshot}`]), queue };
  } finally {
    await publisher.query("rollback");
  }
}

/**
 * Dumps the application's schema with the pg_dump of `container`. Omits the disabled state of foreign key triggers on partitions: their
 * names contain OIDs, and exist on no other server.
 */
export async function dumpSchema(
  container: Container,
  conninfo: string,
  options: readonly string[] = [],
): Promise<ArchiveEntry[]> {
  const own = ["--exclude-schema=postgres_cluster|postgres_cluster_upgrade", "--no-publications", "--no-subscriptions"];
  const entries = await dumpDefinitions(container, ["-d", conninfo, "--schema-only", ...own, ...options]);
  const isOmitted = ({ type, name }: ArchiveEntry) =>
    type === "TRIGGER"
      ? / (postgres_cluster_truncate|RI_ConstraintTrigger_[ac]_\d+)$/.test(name)
      : type === "EVENT TRIGGER" || (type === "COMMENT" && name.startsWith("EVENT TRIGGER "));
  return entries.filter((entry) => !isOmitted(entry));
}

/**
 * Replays DDL that was queued while the subscriber had no slot. Its stale rows could block that DDL, so they are removed for a new copy.
 */
export async function replayMissedDdl({ local, publisher }: Subscriber): Promise<void> {
  const known = await local.client.query("select id from postgres_cluster.statements");
  const { rows } = await publisher.client.query(
    "select to_jsonb(s)::text as row from postgres_cluster.statements s where id <> all($1) order by id",
    [known.rows.map(({ id }) => id)],
  );
  if (rows.length === 0) return;
  await local.client.query(`select postgres_cluster.copy_again(variadic array_agg(relation::text))
    from postgres_cluster.copies join pg_class on oid = relation having count(*) > 0`);
  for (const { row } of rows) {
    // One transaction per statement, in order: a new enum value cannot be used until it is committed.
    await local.client.query(
      `insert into postgres_cluster.statements overriding system value
         select * from jsonb_populate_record(null::postgres_cluster.statements, $1)`,
      [row],
    );
  }
}
