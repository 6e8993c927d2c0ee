import pg, { type Client } from "pg";
import { timeLimits } from "../../docker/timeLimits.ts";
import { inTransaction, maxLockWaitMs, withLockRetry } from "../../replication/lockWaits.ts";
import { createMissingRoles } from "../../replication/subscription.ts";
import { UserError } from "../../util/userError.ts";
import { runAs } from "./privileges.ts";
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
  await container
    .withTimeLimit(timeLimits.maintenance)
    .run(["bash", "-c", copySchemaScript, "copy", publisherConninfo(plan), plan.database, id]);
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
  const { rows } = await client.query("select rolname as name from pg_roles where rolname !~ '^pg_'");
  return rows.map(({ name }) => name);
}

export const enterTempDir = `cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT`;

/**
 * A bash script that prints the application's schema in database `$1` as SQL, as of `$SNAPSHOT` if that is set. Omits the disabled state of
 * foreign key triggers on partitions: their names contain OIDs, and exist on no other server.
 */
export const dumpSchemaScript = `pg_dump -d "$1" \${SNAPSHOT:+"--snapshot=$SNAPSHOT"} -Fc --schema-only --exclude-schema='postgres_cluster|postgres_cluster_upgrade' --no-publications --no-subscriptions -f schema
pg_restore --list schema > all
grep -Ev ' EVENT TRIGGER | TRIGGER .* (postgres_cluster_truncate|RI_ConstraintTrigger_[ac]_[0-9]+) ' all > list
pg_restore --use-list=list -f - schema`;

/**
 * Copies the schema and the DDL queue. The queued statements are already part of the schema, so they are stored but not run. Both are read
 * from one snapshot, because the application may migrate at any time.
 */
const copySchemaScript = `set -euo pipefail
export PGOPTIONS="-c search_path=" SOURCE="$1"
${enterTempDir}
cat > dump <<'DUMP'
set -euo pipefail
${dumpSchemaScript}
DUMP
psql -XAtq -v ON_ERROR_STOP=1 -d "$1" <<'PSQL'
begin isolation level repeatable read;
select pg_export_snapshot() as snapshot \\gset
\\setenv SNAPSHOT :snapshot
\\copy postgres_cluster.statements to statements
\\! bash dump "$SOURCE" > unfinished && mv unfinished schema.sql
PSQL
{
  echo "set postgres_cluster.running = 'on';" # do not queue this DDL again
  cat schema.sql
  echo 'reset all;'
  echo 'alter table postgres_cluster.statements disable trigger run;'
  echo '\\copy postgres_cluster.statements from statements'
  echo 'alter table postgres_cluster.statements enable always trigger run;'
  echo "insert into postgres_cluster.origin values ('$3');"
} > all.sql
PGOPTIONS="$PGOPTIONS -c event_triggers=off" psql -X -q -1 -v ON_ERROR_STOP=1 -d "$2" -f all.sql > /dev/null`;

/**
 * Replays DDL that was queued while the subscriber had no slot. Its stale rows could block that DDL, so they are removed for a new copy.
 */
export async function replayMissedDdl({ plan, local, publisher }: Subscriber): Promise<void> {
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
    await inTransaction(local, () =>
      runAs(
        local.client,
        plan.owner,
        `insert into postgres_cluster.statements overriding system value
          select * from jsonb_populate_record(null::postgres_cluster.statements, ${pg.escapeLiteral(row)})`,
      ),
    );
  }
}
