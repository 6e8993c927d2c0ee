import { timeLimits } from "../../docker/timeLimits.ts";
import { librariesOf } from "../../features/databases/libraries.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { fromUserTables } from "../../replication/catalogQueries.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import { oidColumns } from "../../replication/compareData.ts";
import { type DumpEntry, parseSchemaDump } from "../../replication/schemaDump.ts";
import { commandLine, psqlCommand } from "../../util/commandLine.ts";
import { extensionsDeclaration } from "./checks.ts";
import { compareSettings } from "./compareSettings.ts";
import { sourceOwnerOid } from "./privileges.ts";
import { replicationName } from "./sourceObjects.ts";
import { queryTarget, type Target } from "./target.ts";

/** The names that differ between source and target, quoted for SQL. */
export interface Names {
  readonly source: { readonly database: string; readonly owner: string };
  readonly target: { readonly database: string; readonly owner: string };
  /** The source roles that need no grants: superusers and the tables' owner. */
  readonly privileged: readonly string[];
  /** Whether PostgreSQL's major version is the same. */
  readonly sameVersion: boolean;
}

interface Difference {
  readonly type: string;
  readonly name: string;
  /** Whether the object exists in the target, with a different definition. */
  readonly isPresent: boolean;
  /** The statement that creates a missing object, if it is short and cannot contain a secret. */
  readonly statement?: string;
}

/** Object types whose SQL pg_dump prints differently in each major version. A real incompatibility already fails the restore. */
const versionDependent =
  /^(?:VIEW|MATERIALIZED VIEW|RULE|FUNCTION|PROCEDURE|POLICY|TRIGGER|INDEX|CONSTRAINT|CHECK CONSTRAINT|TABLE|DOMAIN|COLLATION)$/;

/** Removes quotes that depend on the version's keywords: PostgreSQL 17 quotes a column named json, and 15 does not. */
export const withoutKeywordQuotes = (sql: string): string => sql.replaceAll(/"([a-z_]+)"/g, "$1");

const normalize = (text: string) =>
  withoutKeywordQuotes(text)
    .replaceAll(/"?[\w$]+"?\./g, "")
    .replaceAll(/locale = '[^']*'/g, "")
    .replaceAll(/[\s()]/g, "");

/** Covered by `compareSettings` and `createExtensions`. */
const isComparedElsewhere = ({ type, name }: DumpEntry) =>
  type === "DATABASE PROPERTIES" || type === "EXTENSION" || (type === "COMMENT" && name.startsWith("EXTENSION "));

/** The source's objects that are missing from the target, or defined differently there. */
export function diffSchemas(source: readonly DumpEntry[], target: readonly DumpEntry[], names: Names): Difference[] {
  const keyOf = ({ type, name }: DumpEntry) => `${type} ${name}`;
  const targetByKey = new Map(target.map((thing) => [keyOf(thing), thing]));
  return source
    .filter((thing) => thing.text && !isComparedElsewhere(thing))
    .map((thing) => withTargetNames(thing, names))
    .flatMap((thing): Difference[] => {
      const { type, name, text } = thing;
      const match = targetByKey.get(keyOf(thing));
      if (type === "ACL" || type === "DEFAULT ACL") {
        const targetLines = new Set(match?.text.split("\n"));
        const wanted = text
          .split("\n")
          .filter((line) => line && !targetLines.has(line) && !names.privileged.includes(granteeOf(line)));
        return wanted.map((statement) => ({ type, name, isPresent: false, statement }));
      }
      if (
        match &&
        (match.text === text ||
          (!names.sameVersion && versionDependent.test(type) && normalize(match.text) === normalize(text)))
      )
        return [];
      const isPrintable =
        match === undefined && text.length < 1000 && !/^(?:USER MAPPING|SUBSCRIPTION|SERVER|DATABASE)$/.test(type);
      return [{ type, name, isPresent: match !== undefined, ...(isPrintable && { statement: text }) }];
    });
}

const granteeOf = (line: string) => / (?:TO|FROM) ("(?:[^"]|"")+"|\S+?)(?: WITH GRANT OPTION)?;$/.exec(line)?.[1] ?? "";

/** A source object as pg_dump would print it for the target: with the target's database and owner names. */
function withTargetNames(thing: DumpEntry, { source, target }: Names): DumpEntry {
  const { type, name, text } = thing;
  const replace = (whole: string, start: string, from: string, to: string) =>
    whole.replaceAll(`${start}${from}`, `${start}${to}`);
  if (type === "DATABASE" || (/^(?:ACL|COMMENT)$/.test(type) && name === `DATABASE ${source.database}`))
    return {
      ...thing,
      name: type === "DATABASE" ? target.database : `DATABASE ${target.database}`,
      text: replace(text, "DATABASE ", source.database, target.database),
    };
  if (type === "DEFAULT ACL") return { ...thing, text: replace(text, "FOR ROLE ", source.owner, target.owner) };
  if (type === "USER MAPPING")
    return {
      ...thing,
      name: replace(name, "USER MAPPING ", source.owner, target.owner),
      text: replace(text, "USER MAPPING FOR ", source.owner, target.owner),
    };
  return thing;
}

const schemaDumpCommand = ["pg_dump", "--schema-only", "--create", "--no-tablespaces"];

interface Facts {
  readonly database: string;
  readonly owner: string;
  readonly version: number;
}

interface SourceFacts extends Facts {
  readonly privileged: readonly string[];
  readonly tablespaces: readonly string[];
}

const factsQuery = `select quote_ident(current_database()) as database, (select quote_ident(rolname) from pg_roles where oid = ${sourceOwnerOid}) as owner,
  current_setting('server_version_num')::int / 10000 as version,
  (select json_agg(quote_ident(rolname)) from pg_roles where rolsuper or oid = ${sourceOwnerOid}) as privileged,
  (select coalesce(json_agg(spcname), '[]') from pg_tablespace t where spcname !~ '^pg_' and (exists (select from pg_class where reltablespace = t.oid)
     or exists (select from pg_database where dattablespace = t.oid and datname = current_database()))) as tablespaces`;

/** Describes all differences other than rows. Diffs pg_dump's output of both sides, so unforeseen object types are covered too. */
export async function describeDifferences(tools: ClientTools, target: Target): Promise<string[]> {
  const sourceFacts = await tools.row<SourceFacts>("source", factsQuery);
  const query =
    "select current_setting('server_version_num')::int / 10000 as version, quote_ident($1) as database, quote_ident($2) as owner";
  const targetFacts = (await queryTarget<Facts>(target, query, target.database, [target.database, target.owner]))[0]!;
  const [sourceDump, targetDump] = await Promise.all([
    tools.run(`${schemaDumpCommand.join(" ")} -d service=source`),
    target.container.withTimeLimit(timeLimits.maintenance).run([...schemaDumpCommand, "--", target.database]),
  ]);
  const [source, copy] = [parseSchemaDump(sourceDump), parseSchemaDump(targetDump)];
  const sameVersion = sourceFacts.version === targetFacts.version;
  const names = { source: sourceFacts, target: targetFacts, privileged: sourceFacts.privileged, sameVersion };
  const { tablespaces } = sourceFacts;
  const columns = await tools.values("source", oidColumns.query);
  const settings = await compareSettings(tools, target);
  return [
    ...(await describeUnloadedLibraries(target)),
    ...(columns.length > 0 ? [`In the target, ${oidColumns.why}: ${columns.join(", ")}.`] : []),
    ...(await describeReorderedColumns(tools, target)),
    ...(tablespaces.length > 0
      ? [`Objects of these tablespaces are now in the default tablespace: ${tablespaces.join(", ")}.`]
      : []),
    ...describeSecurityDefiners(source, names),
    ...formatDifferences(diffSchemas(source, copy, names), target),
    ...[...settings.statements].flatMap(([role, statements]) =>
      withFixCommand(
        target,
        `Settings of ${role === null ? "the database" : `the source's role ${role}`} were not copied`,
        statements,
      ),
    ),
    ...settings.notes,
  ];
}

const inheritedColumns = `select concat(nspname, '.', relname) as name,
    (select string_agg(attname, ', ' order by attnum) from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped) as columns
  ${fromUserTables} and c.oid in (select inhrelid from pg_inherits) order by 1`;

/** A restored table has its inherited columns first. pg_dump's output does not show that change. */
async function describeReorderedColumns(tools: ClientTools, target: Target): Promise<string[]> {
  type Table = { name: string; columns: string };
  const source = await tools.rows<Table>("source", inheritedColumns);
  const rows = await queryTarget<Table>(target, inheritedColumns);
  const targetColumns = new Map(rows.map(({ name, columns }) => [name, columns]));
  const names = source
    .filter(({ name, columns }) => targetColumns.has(name) && targetColumns.get(name) !== columns)
    .map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `Inherited columns come first in the target, so \`select *\` and \`insert\` without column names see another order in: ${names.join(", ")}.`,
  ];
}

/** Some extensions can be created without preloading their library, and then fail when they are used. */
async function describeUnloadedLibraries(target: Target): Promise<string[]> {
  const query = `select array(select extname::text from pg_extension) as extensions,
    regexp_split_to_array(current_setting('shared_preload_libraries'), '[\\s,"]+') as loaded`;
  const { extensions, loaded } = (await queryTarget<Record<"extensions" | "loaded", string[]>>(target, query))[0]!;
  const needed = Object.keys(librariesOf([{ name: target.database, extensions, remove: false }]));
  const names = needed.filter((name) => !loaded.includes(name));
  if (names.length === 0) return [];
  return [
    `These extensions do not work until the server loads their libraries: ${names.join(", ")}. Declare them in ${stackConfigPath(target.plan.stack)}, and run \`up\`:\n  ${extensionsDeclaration(target, names)}`,
  ];
}

/** Warns of SECURITY DEFINER functions of other owners, which now run with the privileges of the target's owner. */
function describeSecurityDefiners(source: readonly DumpEntry[], { source: { owner }, target }: Names): string[] {
  const others = source.filter(
    (thing) =>
      /^(?:FUNCTION|PROCEDURE)$/.test(thing.type) &&
      thing.owner !== owner &&
      /^ .*\bSECURITY DEFINER\b/m.test(thing.text),
  );
  if (others.length === 0) return [];
  const list = others.map(({ name, owner }) => `${name} (${owner})`).join(", ");
  return [`These SECURITY DEFINER functions now run as ${target.owner}, not as their owner on the source: ${list}.`];
}

const activeObjectTypes = /^(?:EVENT TRIGGER|PUBLICATION|SUBSCRIPTION)/;

function formatDifferences(all: readonly Difference[], target: Target): string[] {
  const own = replicationName(target); // exists during an online migration
  const differences = all.filter(({ type, name }) => type !== "DATABASE" && !(type === "PUBLICATION" && name === own));
  const active = differences.filter(({ type }) => /^(?:EVENT TRIGGER|PUBLICATION|SUBSCRIPTION)$/.test(type));
  const others = differences.filter(({ type, name }) => !activeObjectTypes.test(type === "COMMENT" ? name : type));
  const statements = others.flatMap(({ statement }) => statement ?? []);
  const missing = others.filter(({ statement, isPresent }) => !isPresent && !statement);
  const changed = others.filter(({ isPresent }) => isPresent);
  const list = (things: readonly Difference[]) =>
    things.map(({ type, name }) => `${type.toLowerCase()} ${name}`).join(", ");
  return [
    ...(active.length > 0 ? [`Not copied, because they would become active on the target: ${list(active)}.`] : []),
    ...(missing.length > 0 ? [`Missing from the target: ${list(missing)}.`] : []),
    ...(changed.length > 0 ? [`Defined differently in the target: ${list(changed)}.`] : []),
    ...withFixCommand(target, "Statements that the import lacks the privileges to run were skipped", statements),
  ];
}

/** Appends a psql command that runs `statements`. It also works before the cutover, while the target is read-only. */
function withFixCommand({ plan, container, database }: Target, what: string, statements: readonly string[]): string[] {
  if (statements.length === 0) return [];
  const all = ["set default_transaction_read_only = off", ...statements];
  const revokesPublicAccess = statements.some((each) => /^REVOKE .* ON DATABASE .* FROM PUBLIC;$/.test(each));
  const regrantAdvice = `\n  Then restore the CONNECT privilege of the cluster's internal and declared roles: ${commandLine("up")} --stack ${plan.stack}`;
  return [
    `${what}. To match the source:\n  ${psqlCommand(container.commands.psql, database, all)}${revokesPublicAccess ? regrantAdvice : ""}`,
  ];
}
