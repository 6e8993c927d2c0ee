import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import pg, { type Client } from "pg";
import type { WantedRole } from "../../cluster/repairRoles.ts";
import { ordinaryLogin } from "../../cluster/repairRoles.ts";
import {
  dropOthersFunctionsSql,
  hasInternalSchema,
  sharedDdlReplicationSql,
} from "../../replication/internalSchema.ts";
import { createMissingRoles } from "../../replication/subscription.ts";

const schema = "postgres_cluster";
const sqlFiles = ["setup.sql", "truncations.sql", "replicaIdentity.sql", "ddlReplication.sql"];

/** An SQL expression: whether the event triggers of DDL replication exist and are enabled. */
export const ddlTriggersEnabled = `(select count(*) = 2 from pg_event_trigger
  where evtname in ('postgres_cluster_changes', 'postgres_cluster_drops') and evtenabled in ('O', 'A'))`;

/**
 * Subscriptions connect to the publisher and apply changes as this role. PostgreSQL runs the tables' code as this role, so each side gives
 * it only what that side needs. It can log in only with the cluster's certificate.
 */
export const subscriberRole = (owner: string, isPublisher: boolean): WantedRole => ({
  name: "subscriber",
  needs: { ...ordinaryLogin, replication: isPublisher, bypassrls: true },
  groups: ["pg_read_all_data", ...(isPublisher ? [] : ["pg_write_all_data", owner])],
  excludedGroups: isPublisher ? ["pg_write_all_data", owner] : [],
  // These limits are meant for applications. Replication of a large table, index or transaction would hit them on every attempt.
  settings: [
    "temp_file_limit=-1",
    "statement_timeout=0",
    "transaction_timeout=0",
    "idle_in_transaction_session_timeout=0",
  ],
});

/** Installs or updates the `postgres_cluster` schema and its event triggers. Does nothing if they are up to date. */
export async function installLogicalSchema(client: Client, owner: string): Promise<void> {
  const text = sqlFiles.map((file) => readFileSync(new URL(file, import.meta.url), "utf8"));
  const sql = [
    `create schema if not exists ${schema}; alter schema ${schema} owner to current_user; ${dropOthersFunctionsSql(schema)};`,
    sharedDdlReplicationSql(schema),
    text.join("\n").replaceAll("OWNER", pg.escapeIdentifier(owner)),
  ].join("\n");
  const version = hash("sha256", sql);
  const { rows } = await client.query(
    `select obj_description(to_regnamespace('postgres_cluster'), 'pg_namespace') as version,
      ${ddlTriggersEnabled} and (select count(*) = 2 from pg_event_trigger where evtname ~ '^postgres_cluster_.*_author$' and evtenabled <> 'D') as sends,
      exists (select from pg_class where oid = to_regclass('${schema}.files') and relowner = 'postgres'::regrole) as "isInstalled"`,
  );
  // An early release gave the schema to the database owner.
  if (!rows[0].isInstalled) await hasInternalSchema(client, schema);
  if (rows[0].version === version && rows[0].sends) return;
  await createMissingRoles(client, ["subscriber"]);
  await client.query(`begin; ${sql}; comment on schema postgres_cluster is '${version}'; commit`);
}
