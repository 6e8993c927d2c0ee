import { psqlCommand } from "../core/command.ts";
import { numbered } from "./compareAll.ts";
import { nameOf } from "./onSource.ts";
import { formerOwner } from "./rights.ts";
import { missingSettings } from "./settings.ts";
import { asSuperuser, type Target } from "./target.ts";
import type { Toolbox } from "./toolbox.ts";

/** One thing that pg_dump describes. */
interface Thing {
  /** `TABLE public.orders`; of one name there can be several types. */
  readonly name: string;
  readonly type: string;
  readonly owner: string;
  /** What makes it, without its owner. */
  readonly text: string;
}

const header = /^--\n-- Name: (.*); Type: (.*); Schema: (.*); Owner: (.*)\n--\n\n/m;

/** What stands between things, and is about the session that makes them. */
const session =
  /^(?:SET [a-z_]+ = .*;|\\(?:connect|restrict|unrestrict) .*|SELECT pg_catalog\.set_config\('search_path', .*|ALTER .* OWNER TO .*;|-- \*not\* creating schema, .*)$/gm;

/** Pure. Reads a plain dump of the schema, as `pg_dump --create` writes it. */
export function thingsIn(dump: string): Thing[] {
  const [, ...parts] = dump.replace(/\n--\n-- PostgreSQL database dump complete\n[\s\S]*$/, "\n").split(header);
  return Array.from({ length: parts.length / 5 }, (_, index) => {
    const [name, type, schema, owner, text] = parts.slice(5 * index, 5 * index + 5) as [
      string,
      string,
      string,
      string,
      string,
    ];
    const place = schema === "-" ? "" : `${schema}.`;
    return {
      name: `${place}${name}`,
      type,
      owner,
      text: text
        .replaceAll(session, "")
        .replaceAll(/\n{2,}/g, "\n")
        .trim(),
    };
  });
}

/** Who and what has another name in the target. As SQL. */
export interface Names {
  readonly source: { readonly database: string; readonly owner: string };
  readonly target: { readonly database: string; readonly owner: string };
  /** Who needs no right in the source: superusers, and the owner. */
  readonly mighty: readonly string[];
  /** Whether PostgreSQL's major version is the same. */
  readonly sameVersion: boolean;
}

interface Difference {
  readonly type: string;
  readonly name: string;
  /** Whether the target has it, but in another way. */
  readonly isThere: boolean;
  /** What makes it, if that is short and has no secret. */
  readonly statement?: string;
}

/** How an expression is written depends on PostgreSQL's version; whether it can be made is seen when it is made. */
const written =
  /^(?:VIEW|MATERIALIZED VIEW|RULE|FUNCTION|PROCEDURE|POLICY|TRIGGER|INDEX|CONSTRAINT|CHECK CONSTRAINT|TABLE|DOMAIN|COLLATION)$/;
const loosely = (text: string) =>
  text
    .replaceAll(/"?[\w$]+"?\./g, "")
    .replaceAll(/locale = '[^']*'/g, "")
    .replaceAll(/[\s()]/g, "");

/** Compared elsewhere: see `missingSettings` and `createExtensions`. */
const isElsewhere = ({ type, name }: Thing) =>
  type === "DATABASE PROPERTIES" || type === "EXTENSION" || (type === "COMMENT" && name.startsWith("EXTENSION "));

/** Pure. What the target lacks of what the source has, or has in another way. */
export function differencesOf(source: readonly Thing[], target: readonly Thing[], names: Names): Difference[] {
  const keyOf = ({ type, name }: Thing) => `${type} ${name}`;
  const there = new Map(target.map((thing) => [keyOf(thing), thing]));
  return source
    .filter((thing) => thing.text && !isElsewhere(thing))
    .map((thing) => rename(thing, names))
    .flatMap((thing): Difference[] => {
      const { type, name, text } = thing;
      const found = there.get(keyOf(thing));
      if (type === "ACL" || type === "DEFAULT ACL") {
        const here = new Set(found?.text.split("\n"));
        const wanted = text
          .split("\n")
          .filter((line) => line && !here.has(line) && !names.mighty.includes(granteeOf(line)));
        return wanted.map((statement) => ({ type, name, isThere: false, statement }));
      }
      if (
        found &&
        (found.text === text || (!names.sameVersion && written.test(type) && loosely(found.text) === loosely(text)))
      )
        return [];
      const isPrintable =
        found === undefined && text.length < 1000 && !/^(?:USER MAPPING|SUBSCRIPTION|SERVER|DATABASE)$/.test(type);
      return [{ type, name, isThere: found !== undefined, ...(isPrintable && { statement: text }) }];
    });
}

const granteeOf = (line: string) => / (?:TO|FROM) ("(?:[^"]|"")+"|\S+?)(?: WITH GRANT OPTION)?;$/.exec(line)?.[1] ?? "";

/** As it would be described in the target. */
function rename(thing: Thing, { source, target }: Names): Thing {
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

const describe = ["pg_dump", "--schema-only", "--create", "--no-tablespaces"];

interface Facts {
  readonly database: string;
  readonly owner: string;
  readonly version: number;
  readonly mighty: readonly string[];
  readonly tablespaces: readonly string[];
}

const facts = `select quote_ident(current_database()) as database, (select quote_ident(rolname) from pg_roles where oid = ${formerOwner}) as owner,
  current_setting('server_version_num')::int / 10000 as version,
  (select json_agg(quote_ident(rolname)) from pg_roles where rolsuper or oid = ${formerOwner}) as mighty,
  (select coalesce(json_agg(spcname), '[]') from pg_tablespace t where spcname !~ '^pg_' and (exists (select from pg_class where reltablespace = t.oid)
     or exists (select from pg_database where dattablespace = t.oid and datname = current_database()))) as tablespaces`;

/**
 * Everything besides rows that is not in the target as it is in the source, as lines for the user. Both sides are described by pg_dump:
 * so it also finds what nobody has thought of.
 */
export async function describeDifferences(tools: Toolbox, target: Target): Promise<string[]> {
  const found = await tools.row<Facts>("source", facts);
  const here = await asSuperuser(target, async (client) => {
    const query =
      "select current_setting('server_version_num')::int / 10000 as version, quote_ident($1) as database, quote_ident($2) as owner";
    return (await client.query<Omit<Facts, "mighty" | "tablespaces">>(query, [target.database, target.owner])).rows[0]!;
  });
  const [there, made] = await Promise.all([
    tools.run(`${describe.join(" ")} -d service=source`),
    target.container.run([...describe, "--", target.database]),
  ]);
  const [source, copy] = [thingsIn(there), thingsIn(made)];
  const names = { source: found, target: here, mighty: found.mighty, sameVersion: found.version === here.version };
  const { tablespaces } = found;
  const columns = (await tools.rows<{ name: string }>("source", numbered.query)).map(({ name }) => name);
  return [
    ...(columns.length > 0 ? [`Here, ${numbered.why}: ${columns.join(", ")}.`] : []),
    ...(tablespaces.length > 0
      ? [`Nothing is in a tablespace of its own, as some was there: ${tablespaces.join(", ")}.`]
      : []),
    ...sayPowers(source, names),
    ...sayDifferences(differencesOf(source, copy, names), target),
    ...commandFor(target, "Settings of sessions that the import may not make", await missingSettings(tools, target)),
  ];
}

/** Functions that run with their owner's rights. */
function sayPowers(source: readonly Thing[], { source: { owner }, target }: Names): string[] {
  const others = source.filter(
    (thing) =>
      /^(?:FUNCTION|PROCEDURE)$/.test(thing.type) &&
      thing.owner !== owner &&
      /^ .*\bSECURITY DEFINER\b/m.test(thing.text),
  );
  if (others.length === 0) return [];
  const list = others.map(({ name, owner }) => `${name} (${owner})`).join(", ");
  return [
    `Functions with the rights of their owner have those of ${target.owner}, and not of who owned them there: ${list}.`,
  ];
}

const actsByItself = /^(?:EVENT TRIGGER|PUBLICATION|SUBSCRIPTION)/;

function sayDifferences(all: readonly Difference[], target: Target): string[] {
  const own = nameOf(target); // while it follows
  const differences = all.filter(({ type, name }) => type !== "DATABASE" && !(type === "PUBLICATION" && name === own));
  const acting = differences.filter(({ type }) => /^(?:EVENT TRIGGER|PUBLICATION|SUBSCRIPTION)$/.test(type));
  const others = differences.filter(({ type }) => !actsByItself.test(type));
  const statements = others.flatMap(({ statement, isThere }) => (statement && !isThere ? [statement] : []));
  const rest = others.filter(({ statement, isThere }) => isThere || !statement);
  const list = (things: readonly Difference[]) =>
    things.map(({ type, name }) => `${type.toLowerCase()} ${name}`).join(", ");
  const [missing, changed] = [rest.filter(({ isThere }) => !isThere), rest.filter(({ isThere }) => isThere)];
  return [
    ...(acting.length > 0 ? [`Not made, since they would act on their own: ${list(acting)}.`] : []),
    ...(missing.length > 0 ? [`Not here: ${list(missing)}.`] : []),
    ...(changed.length > 0 ? [`Here in another way: ${list(changed)}.`] : []),
    ...commandFor(target, "What only a superuser can make", statements),
  ];
}

function commandFor({ container, database }: Target, what: string, statements: readonly string[]): string[] {
  if (statements.length === 0) return [];
  return [
    `${what} is not here. To have it as in the source:\n  ${psqlCommand(container.commands.psql, database, statements)}`,
  ];
}
