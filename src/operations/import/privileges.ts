import pg from "pg";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { internalRoles } from "../../model/keys/schemas.ts";
import { isNotExtensionMember } from "../../replication/catalogQueries.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import { queryTarget, type Target } from "./target.ts";

/**
 * SQL for the OID of the source role that the target's owner replaces: the owner of most tables. That role need not own the
 * database, which a superuser may have created for it.
 */
export const sourceOwnerOid = `coalesce(
  (select mode() within group (order by relowner) from pg_class c where relkind in ('r', 'p') and oid >= 16384
     and ${isNotExtensionMember}),
  (select datdba from pg_database where datname = current_database()))`;

/** SQL condition for roles that may be created on the target: no superusers, and none of the cluster's internal roles. */
export const isImportableRole = `not rolsuper and rolname !~ '^(pg_|postgres_cluster_)'
  and rolname not in (${internalRoles.map(pg.escapeLiteral).join(", ")})`;

/** Role names, quoted for SQL. */
interface Roles {
  /** The owner of the objects in the source; `owner` is their owner in the target. */
  readonly sourceOwner: string;
  readonly owner: string;
  /** The other roles that exist on both sides. */
  readonly others: readonly string[];
}

/** Generates the user mappings, including their passwords for foreign servers. `owner` and `others` are SQL. */
const userMappingsQuery = (owner: string, others: string) => `select format('create user mapping for %s server %I%s',
    case when umuser = 0 then 'public' when umuser = ${sourceOwnerOid} then ${pg.escapeLiteral(owner)} else quote_ident(usename) end, srvname,
    (select format(' options (%s)', string_agg(format('%I %L', option_name, option_value), ', ')) from pg_options_to_table(umoptions)
       having count(*) > 0)) as statement
  from pg_user_mappings where umuser in (0, ${sourceOwnerOid}) or quote_ident(usename) in (${others})`;

/** Generates grants that let the other owners keep using their relations. */
const ownerGrantsQuery = (
  others: string,
) => `select format('grant all on %s %s to %I', case relkind when 'S' then 'sequence' else 'table' end, c.oid::regclass, rolname) as statement
  from pg_class c join pg_roles r on r.oid = relowner where relkind in ('r', 'p', 'v', 'm', 'f', 'S') and relowner <> ${sourceOwnerOid}
    and quote_ident(rolname) in (${others})
    and ${isNotExtensionMember}`;

async function readRoles(tools: ClientTools, target: Target): Promise<Roles> {
  const rows = await queryTarget<{ name: string }>(target, "select quote_ident(rolname) as name from pg_roles");
  const targetRoles = rows.map(({ name }) => name);
  const sourceRoles = await tools.rows<{ name: string; isOwner: boolean }>(
    "source",
    `select quote_ident(rolname) as name, oid = ${sourceOwnerOid} as "isOwner" from pg_roles where (${isImportableRole}) or oid = ${sourceOwnerOid}`,
  );
  const others = sourceRoles
    .filter(({ name, isOwner }) => !isOwner && targetRoles.includes(name))
    .map(({ name }) => name);
  const sourceOwner = sourceRoles.find((each) => each.isOwner)!.name;
  return { sourceOwner, owner: pg.escapeIdentifier(target.owner), others };
}

const otherRolesSql = ({ others }: Roles) => others.map(pg.escapeLiteral).join(", ") || "null";

const asOwner = ({ owner }: Roles, statements: readonly string[]) =>
  [`set role ${owner}`, ...statements, "reset role;"].join(";\n");

/** Statements that create the user mappings. Refreshing a materialized view may need them. */
export async function userMappingStatements(tools: ClientTools, target: Target): Promise<string> {
  const roles = await readRoles(tools, target);
  return asOwner(roles, await tools.values("source", userMappingsQuery(roles.owner, otherRolesSql(roles))));
}

/** Statements that give the source's roles the same privileges on the target. */
export async function grantStatements(tools: ClientTools, target: Target, archive: string): Promise<string> {
  const roles = await readRoles(tools, target);
  const ownerGrants = await tools.values("source", ownerGrantsQuery(otherRolesSql(roles)));
  const script = `pg_restore --list "$1" | grep -E '^[0-9]+; [0-9]+ [0-9]+ (ACL|DEFAULT ACL) ' > /tmp/acl || true
    pg_restore -L /tmp/acl -f - "$1"`;
  const grants = translateGrants(await tools.run(script, archive), roles);
  return asOwner(roles, [...ownerGrants, ...grants]);
}

const role = String.raw`PUBLIC|"(?:[^"]|"")+"|[a-z_][\w$]*`;
const grantPattern = new RegExp(`^((?:GRANT|REVOKE) .* (?:TO|FROM) )(${role})((?: WITH GRANT OPTION)?);$`, "s");
const defaultPrivilegesPattern = new RegExp(
  `^(ALTER DEFAULT PRIVILEGES FOR ROLE )(${role})( .* (?:TO|FROM) )(${role})((?: WITH GRANT OPTION)?);$`,
  "s",
);

/** In pg_restore's output: a comment, a meta-command of psql, or a statement. A quoted name may have several lines. */
const scriptPart = /--[^\n]*|\\[^\n]*|\w(?:"[^"]*"|'[^']*'|[^"';])*;/g;

/**
 * Keeps those of pg_dump's GRANT and REVOKE statements whose grantee exists on both sides; the owner needs none. Of default
 * privileges, only the source owner's are kept, for the target's owner, which creates all future objects.
 */
export function translateGrants(text: string, { sourceOwner, owner, others }: Roles): string[] {
  const isKnown = (name: string) => name === "PUBLIC" || others.includes(name);
  return (text.match(scriptPart) ?? []).flatMap((part) => {
    const [, start, creator, middle, to, end] = defaultPrivilegesPattern.exec(part) ?? [];
    if (creator !== undefined)
      return creator === sourceOwner && isKnown(to!) ? [`${start}${owner}${middle}${to}${end}`] : [];
    const [, what, grantee, option] = grantPattern.exec(part) ?? [];
    return grantee !== undefined && isKnown(grantee) ? [`${what}${grantee}${option}`] : [];
  });
}

/** Tables whose policies do not apply to their owner, and the roles to which they apply. */
interface RowSecurity {
  readonly tables: readonly string[];
  readonly roles: readonly string[];
}

/**
 * An owner bypasses policies unless the table has FORCE ROW LEVEL SECURITY. Login roles are listed before groups. The list of
 * roles may be empty, since a dump need not contain privileges.
 */
const rowSecurityQuery = `with guarded as (
    select c.oid, format('%I.%I', nspname, relname) as name, relowner, relacl from pg_class c join pg_namespace n on n.oid = relnamespace
      where relrowsecurity and not relforcerowsecurity
        and ${isNotExtensionMember}),
  users as (select grantee from guarded cross join aclexplode(relacl) where grantee <> relowner
    union select grantee from guarded join pg_attribute on attrelid = oid cross join aclexplode(attacl) where grantee <> relowner)
  select (select coalesce(json_agg(name order by name), '[]') from guarded) as tables,
    (select coalesce(json_agg(rolname order by not rolcanlogin, rolname), '[]') from pg_roles where oid in (select grantee from users)
       and not rolsuper and not rolbypassrls) as roles`;

/** A warning with its remedy if the target's owner bypasses row-level security; otherwise undefined. */
export async function describeRowSecurityBypass(tools: ClientTools, target: Target): Promise<string | undefined> {
  const { tables, roles } = await tools.row<RowSecurity>("source", rowSecurityQuery);
  if (tables.length === 0) return undefined;
  const { plan, database, owner } = target;
  const shown = [...tables.slice(0, 5), ...(tables.length > 5 ? [`${tables.length - 5} more`] : [])].join(", ");
  const [role = "web"] = roles;
  const isDeclared = database === plan.database || plan.databases.some(({ name }) => name === database);
  return `ROW-LEVEL SECURITY DOES NOT APPLY TO ${owner}: the policies of ${shown} apply to every role except the owner, which is ${owner} in the target. An application that logs in as ${owner} sees all rows. On the source, they applied to ${roles.join(", ") || "all other roles"}.
Have your application log in as such a role. Add to ${stackConfigPath(plan.stack)}, and run \`up\`:${
    isDeclared ? "" : `\n  postgres-cluster:databases: [{ name: ${database} }]`
  }
  postgres-cluster:roles: [{ name: ${role}, access: granted, databases: [${database}] }]
The role's connection string is then in the stack output connectionStrings.`;
}
