import pg, { type Client } from "pg";
import { limitedGroup } from "../../cluster/config/patroni.ts";
import { createUnlessLost } from "../../cluster/lostObjects.ts";
import type { WantedRole } from "../../cluster/repairRoles.ts";
import { grantConnect, ordinaryLogin, repairRoles, replicatingGroup } from "../../cluster/repairRoles.ts";
import type { PrimaryContext, Repair } from "../../cluster/runtimeFeature.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { RoleSpec } from "../../model/declaredObjects.ts";
import { lookUp } from "../../util/lookUp.ts";

/** Reconciles the declared roles: their access, the databases that they may connect to, and their connection limit. */
export async function ensureRoles(
  client: Client,
  primary: PrimaryContext,
  roles: readonly RoleSpec[],
  repair: Repair,
): Promise<void> {
  const wanted = roles.filter(({ remove }) => !remove);
  if (wanted.length === 0) return;
  // Only `granted` roles can be lost: the declaration gives the others all their rights. In a dry run they stay absent.
  const absentRoles = new Set<string>();
  for (const { name } of wanted.filter(({ access }) => access === "granted")) {
    if ((await client.query("select from pg_roles where rolname = $1", [name])).rowCount) continue;
    absentRoles.add(name);
    const absent = {
      name: `role ${name}`,
      isDeclaredIn: ({ roles }: ClusterSpec) => roles.some((each) => each.name === name && !each.remove),
      contents: "the privileges that were granted to it",
    };
    await createUnlessLost(primary, repair, absent, async () => {
      await client.query(`create role ${pg.escapeIdentifier(name)}`);
      absentRoles.delete(name);
    });
  }
  const groups = [limitedGroup, replicatingGroup].map((name) => ({ name, needs: {} }));
  const logins = wanted
    .filter(({ name }) => !absentRoles.has(name))
    .map((role) => declaredRole(role, lookUp(primary.passwords, role.name)));
  await repairRoles(client, [...groups, ...logins], repair);
  for (const { name, databases } of wanted) await grantConnect(client, [name], databases, repair);
}

const groupsByAccess = {
  granted: [],
  read: ["pg_read_all_data"],
  replicate: ["pg_read_all_data"],
  write: ["pg_read_all_data", "pg_write_all_data"],
};

/** What an entry of `roles` gives its role. */
export function declaredRole(
  { name, access, databases, connectionLimit = -1 }: RoleSpec,
  password?: string,
): WantedRole {
  const replicates = access === "replicate";
  return {
    name,
    password,
    connectionLimit,
    // Policies do not apply to a slot's changes. Without BYPASSRLS, the initial snapshot would silently lack hidden rows.
    needs: { ...ordinaryLogin, ...(replicates && { replication: true, bypassrls: true }) },
    groups: groupsByAccess[access],
    markerGroups: [limitedGroup, ...databases, ...(replicates ? [replicatingGroup] : [])],
  };
}
