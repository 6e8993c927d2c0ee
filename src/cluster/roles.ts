import type { Client } from "pg";
import type { WantedRole } from "./repairRoles.ts";
import { grantConnect, loginRole, ordinaryLogin, repairRoles } from "./repairRoles.ts";
import type { Repair } from "./runtimeFeature.ts";

/** The functions that pg_rewind (PostgreSQL manual, pg_rewind, Notes) and the image's rewind wrapper call on the source server. */
const rewindFunctions = [
  "pg_ls_dir(text, boolean, boolean)",
  "pg_stat_file(text, boolean)",
  "pg_read_binary_file(text)",
  "pg_read_binary_file(text, bigint, bigint, boolean)",
  "pg_log_standby_snapshot()",
];

/**
 * Creates or repairs the cluster's roles, the application's role, and their passwords. Patroni itself creates
 * `replicator` and `rewind` at bootstrap.
 */
export async function ensureRoles(
  client: Client,
  owner: string,
  passwords: { readonly owner: string; readonly monitor: string } | undefined,
  repair: Repair,
): Promise<void> {
  const wanted: readonly WantedRole[] = [
    { name: "postgres", needs: {}, settings: superuserSettings },
    // A standby's slot sync worker may query only every half minute, and starts over if its session has ended.
    { name: "replicator", needs: { ...ordinaryLogin, replication: true }, settings: ["idle_session_timeout=0"] },
    { ...loginRole("rewind"), functions: rewindFunctions },
    { ...loginRole("monitor", passwords?.monitor), groups: ["pg_monitor"] },
    // A restore test counts rows, including those that row-level security would hide, and creates a restore point.
    {
      name: "backup",
      needs: { ...ordinaryLogin, bypassrls: true },
      groups: ["pg_read_all_data"],
      functions: ["pg_create_restore_point(text)"],
    },
    { ...loginRole(owner, passwords?.owner), owns: true },
  ];
  await repairRoles(client, wanted, repair);
}

/** Grants the cluster's own roles access to the databases that they need. `database`: the application's. */
export async function ensureAccess(client: Client, database: string, repair: Repair): Promise<void> {
  await grantConnect(client, ["backup"], "all", repair);
  await grantConnect(client, ["replicator", "rewind", "monitor", "backup"], ["postgres"], repair, { byName: true });
  await grantConnect(client, ["monitor"], [database], repair);
}

/**
 * Protects superuser sessions from settings meant for applications: timeouts, and `alter database … set role`. A role's
 * settings take precedence over a database's, so these apply in every program, in every copy of the data, and in the
 * commands that remedies print.
 */
const superuserSettings = ["role=none", "statement_timeout=0", "transaction_timeout=0"];
