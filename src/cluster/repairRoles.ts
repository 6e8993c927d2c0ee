import pg, { type Client } from "pg";
import { matchesVerifier, scramVerifier } from "../postgres/scram.ts";
import { limitedGroup } from "./config/patroni.ts";
import type { Repair } from "./runtimeFeature.ts";

/** The `pg_roles` column for each role attribute, by its SQL keyword. */
const attributes = {
  login: "rolcanlogin",
  superuser: "rolsuper",
  replication: "rolreplication",
  bypassrls: "rolbypassrls",
  createdb: "rolcreatedb",
} as const;
type Attribute = keyof typeof attributes;

/** Marks the roles that have REPLICATION because of `access: replicate`, as opposed to a manual grant. */
export const replicatingGroup = "postgres_cluster_replicating";

/** What the cluster gives a role. Anything else that the role has is left to the user. */
export interface WantedRole {
  readonly name: string;
  readonly needs: Partial<Record<Attribute, boolean>>;
  /** Undefined if the role has no password, and in a dry run without secrets. */
  readonly password?: string | undefined;
  /** A new owner gets CREATEDB, because migration tools and test runners create their own databases. Users may revoke it. */
  readonly owns?: true;
  readonly connectionLimit?: number;
  /** The groups whose privileges the role inherits. */
  readonly groups?: readonly string[];
  /** Groups that the role must not be in. */
  readonly excludedGroups?: readonly string[];
  /** Only for an entry of `roles`: groups that give no privileges. They are for pg_hba.conf, and record what was declared. */
  readonly markerGroups?: readonly string[];
  /** In the client's database: the functions that the role may execute, and the schemas that it may use. */
  readonly functions?: readonly string[];
  readonly schemas?: readonly string[];
  /** Each as `name=value`. */
  readonly settings?: readonly string[];
}

export type ExistingRole = Readonly<Record<(typeof attributes)[Attribute], boolean>> & {
  readonly rolpassword: string | null;
  readonly rolconnlimit: number;
  readonly expired: boolean | null;
  /** Whether the role owns the database of its name. */
  readonly isOwner: boolean;
  /** `isDeclared`: granted for an entry of `roles`. Recognized by `SET FALSE`, which manual grants do not use. */
  readonly memberships: readonly { readonly group: string; readonly inherits: boolean; readonly isDeclared: boolean }[];
  /** Those of the wanted ones for which the role has its privilege. */
  readonly functions: readonly string[];
  readonly schemas: readonly string[];
  readonly settings: readonly string[];
};

/** $1: the wanted roles. A superuser's grants have the grantor 10. */
const existingRolesQuery = `select name, rolpassword, rolconnlimit, rolvaliduntil < now() as expired, ${Object.values(attributes).join(", ")},
    exists (select from pg_database where datname = name and datdba = r.oid) as "isOwner",
    array(select json_build_object('group', pg_get_userbyid(roleid), 'inherits', inherit_option,
                   'isDeclared', grantor = 10 and not set_option and not admin_option)
            from pg_auth_members where member = r.oid) as memberships,
    array(select f from unnest(functions) f where has_function_privilege(r.oid, to_regprocedure(f), 'execute')) as functions,
    array(select s from unnest(schemas) s where has_schema_privilege(r.oid, to_regnamespace(s), 'usage')) as schemas,
    array(select unnest(setconfig) from pg_db_role_setting where setrole = r.oid and setdatabase = 0) as settings
  from json_to_recordset($1) wanted(name name, functions text[], schemas text[]) join pg_authid r on rolname = name`;

export const ordinaryLogin: WantedRole["needs"] = { login: true, superuser: false };

/** An ordinary role: it can log in, and is not a superuser. */
export const loginRole = (name: string, password?: string): WantedRole => ({ name, needs: ordinaryLogin, password });

/** Compares roles with what they should have, and creates or repairs them in one transaction. */
export async function repairRoles(client: Client, wanted: readonly WantedRole[], repair: Repair): Promise<void> {
  if (wanted.length === 0) return;
  const { rows } = await client.query<ExistingRole & { name: string }>(existingRolesQuery, [
    JSON.stringify(wanted, ["name", "functions", "schemas"]),
  ]);
  const existing = new Map(rows.map((row) => [row.name, row]));
  const repairs = wanted.map((role) => planRoleRepair(role, existing.get(role.name)));
  const statements = repairs.flatMap((each) => each.statements);
  if (statements.length === 0) return;
  await repair(repairs.flatMap((each) => each.changed).join(", "), () => runInTransaction(client, statements));
}

export const runInTransaction = (client: Client, statements: readonly string[]) =>
  client.query(["begin", ...statements, "commit"].join(";\n"));

/** The statements that bring a role to the wanted state, and a description of each change for the user. */
export function planRoleRepair(
  wanted: WantedRole,
  existing: ExistingRole | undefined,
): { changed: string[]; statements: string[] } {
  const { name, password } = wanted;
  const role = pg.escapeIdentifier(name);
  const missing = (kind: "functions" | "schemas" | "settings") =>
    (wanted[kind] ?? []).filter((each) => !existing?.[kind].includes(each));
  const options = wrongAttributes(wanted, existing);
  const statements = [
    ...(options.length > 0 ? [`alter role ${role} ${options.join(" ")}`] : []),
    ...membershipRepairs(wanted, existing),
    ...missing("schemas").map((schema) => `grant usage on schema ${schema} to ${role}`),
    ...missing("functions").map((signature) => `grant execute on function ${signature} to ${role}`),
    ...missing("settings").map((setting) => `alter role ${role} set ${setting}`),
  ];
  const changed = statements.map((statement) => statement.replaceAll('"', ""));
  if (password !== undefined && !matchesVerifier(password, existing?.rolpassword ?? null)) {
    // The verifier, not the password, so that neither a log nor an activity view ever shows a password.
    statements.push(`alter role ${role} password ${pg.escapeLiteral(scramVerifier(password))}`);
    changed.push(`set password of ${name}`);
  }
  if (existing) return { changed, statements };
  return { changed: [`create role ${name}`], statements: [`create role ${role}`, ...statements] };
}

const declaredGroupsOf = (existing: ExistingRole | undefined): string[] =>
  existing?.memberships.filter(({ isDeclared }) => isDeclared).map(({ group }) => group) ?? [];

/** The options for `alter role`. A name that has moved between `roles` and `databases` loses what its old entry gave it. */
function wrongAttributes(wanted: WantedRole, existing: ExistingRole | undefined): string[] {
  const wasInRoles = declaredGroupsOf(existing).includes(limitedGroup);
  const needs: WantedRole["needs"] = {
    ...(declaredGroupsOf(existing).includes(replicatingGroup) && { replication: false, bypassrls: false }),
    ...(wanted.owns && (!existing || wasInRoles) && { createdb: true }),
    ...(wanted.markerGroups && existing?.isOwner && !wasInRoles && { createdb: false }),
    ...wanted.needs,
  };
  const options = (Object.keys(attributes) as Attribute[])
    .filter((each) => each in needs && needs[each] !== (existing?.[attributes[each]] ?? false))
    .map((each) => (needs[each] ? each : `no${each}`));
  const limit = wanted.connectionLimit ?? (wasInRoles ? -1 : undefined);
  if (limit !== undefined && limit !== (existing?.rolconnlimit ?? -1)) options.push(`connection limit ${limit}`);
  if (existing?.expired) options.push("valid until 'infinity'");
  return options;
}

function membershipRepairs(
  { name, groups = [], excludedGroups = [], markerGroups }: WantedRole,
  existing: ExistingRole | undefined,
): string[] {
  const role = pg.escapeIdentifier(name);
  const memberships = existing?.memberships ?? [];
  const declared = declaredGroupsOf(existing);
  const obsolete = declared.includes(limitedGroup)
    ? declared.filter((group) => !groups.includes(group) && !markerGroups?.includes(group))
    : excludedGroups.filter((excluded) => memberships.some(({ group }) => group === excluded));
  const statement = (verb: string, names: readonly string[], rest: string) =>
    names.length > 0 ? [`${verb} ${names.map(pg.escapeIdentifier).join(", ")} ${rest}`] : [];
  const uninherited = groups.filter(
    (wanted) => !memberships.some(({ group, inherits }) => group === wanted && inherits),
  );
  const unmarked = (markerGroups ?? []).filter((wanted) => !memberships.some(({ group }) => group === wanted));
  return [
    ...statement("revoke", obsolete, `from ${role}`),
    ...statement("grant", uninherited, `to ${role} with inherit true${markerGroups ? ", set false" : ""}`),
    ...statement("grant", unmarked, `to ${role} with inherit false, set false`),
  ];
}

/**
 * Grants CONNECT, which administrators often revoke from PUBLIC. A separate step, because databases are created after
 * their owners. Skips roles and databases that do not exist, and partly dropped databases. `byName`: PUBLIC's privilege does
 * not count, because revoking that must not interrupt these roles until the next `up`.
 */
export async function grantConnect(
  client: Client,
  roles: readonly string[],
  databases: readonly string[] | "all",
  repair: Repair,
  { byName = false } = {},
): Promise<void> {
  const { rows } = await client.query<{ role: string; database: string }>(
    `select rolname as role, datname as database from pg_roles r, pg_database d
     where rolname = any($1) and coalesce(datname = any($2), true) and datallowconn and datconnlimit <> -2
       and case when $3 then not exists (select from aclexplode(datacl) where grantee = r.oid and privilege_type = 'CONNECT')
                else not has_database_privilege(r.oid, d.oid, 'connect') end`,
    [roles, databases === "all" ? null : databases, byName],
  );
  for (const { role, database } of rows) {
    const grant = `grant connect on database ${pg.escapeIdentifier(database)} to ${pg.escapeIdentifier(role)}`;
    await repair(`grant connect on database ${database} to ${role}`, () => client.query(grant));
  }
}
