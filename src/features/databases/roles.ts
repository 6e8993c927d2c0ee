import pg, { type Client } from "pg";
import { limitedGroup } from "../../cluster/config/patroni.ts";
import { createUnlessLost } from "../../cluster/lostObjects.ts";
import { grantConnect, loginRole, repairRoles, runInTransaction } from "../../cluster/roles.ts";
import type { PrimaryContext, Repair } from "../../cluster/runtimeFeature.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { RoleSpec } from "../../model/declaredObjects.ts";
import { lookUp } from "../../util/lookUp.ts";

/** Marks the roles that have REPLICATION because of `access: replicate`, as opposed to a manual grant. */
const replicatingGroup = "postgres_cluster_replicating";

/** Reconciles the declared roles: their access, the databases that they may connect to, and their connection limit. */
export async function ensureRoles(
  client: Client,
  primary: PrimaryContext,
  roles: readonly RoleSpec[],
  repair: Repair,
): Promise<void> {
  const wanted = roles.filter(({ remove }) => !remove);
  if (wanted.length === 0) return;
  for (const group of [limitedGroup, replicatingGroup]) {
    const { rowCount } = await client.query("select from pg_roles where rolname = $1", [group]);
    if (rowCount === 0) await repair(`role ${group}`, () => client.query(`create role ${group} nologin`));
  }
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
  await repairRoles(
    client,
    wanted
      .filter(({ name }) => !absentRoles.has(name))
      .map(({ name, access }) => {
        const user = loginRole(name, lookUp(primary.passwords, name));
        // Policies do not apply to a slot's changes. Without BYPASSRLS, the initial snapshot would silently lack hidden rows.
        return access === "replicate" ? { ...user, needs: { ...user.needs, bypassrls: true } } : user;
      }),
    repair,
  );
  for (const role of wanted) {
    const { rows } = await client.query<RoleState>(roleStateQuery, [role.name]);
    // In a dry run, the role may not exist yet.
    const statements = rows[0] ? privilegeRepairs(role, rows[0]) : [];
    if (statements.length > 0) await repair(`privileges of ${role.name}`, () => runInTransaction(client, statements));
    await grantConnect(client, [role.name], role.databases, repair);
  }
}

interface RoleState {
  readonly limit: number;
  readonly groups: readonly string[];
  /** The groups that a declaration has added the role to. Recognized by `SET FALSE`, which manual grants do not use. */
  readonly declared: readonly string[];
}

const roleStateQuery = `select rolconnlimit as limit,
    array(select pg_get_userbyid(roleid)::text from pg_auth_members where member = pg_roles.oid) as groups,
    array(select pg_get_userbyid(roleid)::text from pg_auth_members where member = pg_roles.oid and not set_option) as declared
  from pg_roles where rolname = $1`;

/** The statements that grant what a role lacks, and revoke what only an earlier declaration gave it. */
export function privilegeRepairs(
  { name, access, databases, connectionLimit = -1 }: RoleSpec,
  actual: RoleState,
): string[] {
  const role = pg.escapeIdentifier(name);
  // Marker groups give no privileges: they are for pg_hba.conf, and record what was declared.
  const privilegeGroups =
    access === "granted" ? [] : ["pg_read_all_data", ...(access === "write" ? ["pg_write_all_data"] : [])];
  const markerGroups = [limitedGroup, ...databases, ...(access === "replicate" ? [replicatingGroup] : [])];
  const missing = (groups: readonly string[]) => groups.filter((each) => !actual.groups.includes(each));
  const obsolete = actual.declared.filter((each) => ![...privilegeGroups, ...markerGroups].includes(each));
  const list = (groups: readonly string[]) => groups.map(pg.escapeIdentifier).join(", ");
  const grant = (groups: readonly string[], options: string) =>
    groups.length > 0 ? [`grant ${list(groups)} to ${role} with ${options}`] : [];
  return [
    ...(actual.limit === connectionLimit ? [] : [`alter role ${role} connection limit ${connectionLimit}`]),
    ...grant(missing(privilegeGroups), "set false"),
    ...grant(missing(markerGroups), "inherit false, set false"),
    ...(obsolete.length > 0 ? [`revoke ${list(obsolete)} from ${role}`] : []),
    ...(missing(markerGroups).includes(replicatingGroup) ? [`alter role ${role} replication`] : []),
    ...(obsolete.includes(replicatingGroup) ? [`alter role ${role} noreplication nobypassrls`] : []),
  ];
}
