import { randomBytes } from "node:crypto";
import pg from "pg";
import { adviseOnDisabledTriggers, type ClientTools } from "../../replication/clientTools.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { UserError } from "../../util/userError.ts";
import { dumpCommand, refreshAdvice, restoreCommand, restoreListScript, skipListFile } from "./dumpRestore.ts";
import { configDumpFile, dumpConfigTables, grantConfigTables } from "./extensionConfig.ts";
import { userMappingStatements } from "./privileges.ts";
import { type Samples, takeSamples } from "./samples.ts";
import type { Target } from "./target.ts";

/**
 * Creates the whole schema in the target, with indexes, constraints and policies, and rolls it back, so that every error is known
 * before a row is copied. Objects that fail only with data are tested with sample rows.
 */
export async function dryRunSchema(tools: ClientTools, target: Target): Promise<void> {
  const samples = await takeSamples(tools);
  const mappings = await userMappingStatements(tools, target);
  await tools.write("/tmp/mappings", mappings);
  const asOwner = `set role ${pg.escapeIdentifier(target.owner)};`;
  await tools.write("/tmp/samples", [mappings, asOwner, ...samples.statements].join("\n"));
  await tools.write("/tmp/sampled", samples.indexes.map((numbers) => `; ${numbers} \n`).join(""));
  const hasConfigTables = await dumpConfigTables(tools);
  if (hasConfigTables) await grantConfigTables(target);
  await tools.run(
    `${dumpCommand} --schema-only -Fc -f /tmp/schema && ${await restoreListScript(tools, target)} &&
    { grep -Ff /tmp/sampled /tmp/list > /tmp/tried || true; }`,
    target.owner,
    "/tmp/schema",
  );
  const [faults, remedies]: [Fault[], Remedy[]] = [[], []];
  // One failing function hides the next, so the dry run is repeated with the remedies applied until no new one turns up.
  for (let before = -1; before < remedies.length; ) {
    before = remedies.length;
    const newFaults = await tryRestore(tools, target, remedies, hasConfigTables);
    faults.push(...newFaults);
    const known = remedies.map(({ statement }) => statement);
    remedies.push(...remediesFor(newFaults, samples).filter(({ statement }) => !known.includes(statement)));
  }
  const ids = skippableFaults(faults, remedies, target).map(({ id }) => id);
  // Entry numbers differ between archives, so skipped entries are recorded by the rest of their line.
  if (ids.length > 0) await tools.run(`grep -E '^(${ids.join("|")});' /tmp/list | sed 's/^[0-9]*//' > ${skipListFile}`);
}

/** Runs one dry run with `remedies` applied, and returns its errors. */
async function tryRestore(tools: ClientTools, target: Target, remedies: readonly Remedy[], hasConfigTables: boolean) {
  const printSql = `${restoreCommand} --verbose -f -`;
  const restricted = (file: string) => `echo "\\restrict $3" && cat ${file} && echo && echo "\\unrestrict $3"`;
  await tools.write("/tmp/changes", remedies.map(({ tried }) => tried).join("\n"));
  const script = `{ echo 'begin;'${hasConfigTables ? ` && pg_restore -f - ${configDumpFile}` : ""} &&
      ${printSql} --section=pre-data -L /tmp/list "$2" && ${restricted("/tmp/changes")} &&
      echo 'savepoint sampled;' && ${restricted("/tmp/samples")} &&
      ${printSql} -L /tmp/tried "$2" && echo 'rollback to savepoint sampled;' &&
      ${printSql} --section=post-data -L /tmp/list "$2"; } > /tmp/rehearsal &&
    psql -Xq -v ON_ERROR_ROLLBACK=on -v VERBOSITY=verbose -d service=target -o /dev/null -f /tmp/rehearsal 2> /tmp/said &&
    head -c 500000 /tmp/said`;
  const errors = await tools.run(script, target.owner, "/tmp/schema", randomBytes(16).toString("hex"));
  return errors.includes("ERROR")
    ? parseFaults(errors, await tools.run(`grep -nE '${markerRegex}' /tmp/rehearsal`))
    : [];
}

/** An error from restoring one archive entry. */
interface Fault {
  /** The object, such as `table public.orders`; `id` is its entry number in the archive. */
  readonly what: string;
  readonly id: string;
  /** The SQLSTATE. `context` holds the lines that follow the message. */
  readonly code: string;
  readonly message: string;
  readonly context: string;
  /** Whether the error occurred while the sample rows were loaded: see `takeSamples`. */
  readonly sampled: boolean;
}

/** Matches the script's lines that precede each object, and those that enclose the part with sample rows. */
const markerRegex = "^(-- (TOC entry|Name: )|(rollback to )?savepoint sampled;$)";

/** Attributes psql's verbose `errors` to objects by line number. `markers`: the output of `grep -n` for `markerRegex`. */
export function parseFaults(errors: string, markers: string): Fault[] {
  const entries: { line: number; id: string; what: string; sampled: boolean }[] = [];
  let sampled = false;
  for (const text of markers.split("\n")) {
    const [, line = "", mark = ""] = /^(\d+):(.*)$/.exec(text) ?? [];
    const [, id] = /^-- TOC entry (\d+) /.exec(mark) ?? [];
    const [, name, type, schema] = /^-- Name: (.*); Type: (.*); Schema: (.*); Owner: /.exec(mark) ?? [];
    if (mark.endsWith("savepoint sampled;")) {
      sampled = mark.startsWith("savepoint");
      entries.push({ line: Number(line), id: "", what: "", sampled });
    } else if (id !== undefined) entries.push({ line: Number(line), id, what: "", sampled });
    else if (name !== undefined) {
      const described = `${type!.toLowerCase()} ${schema === "-" ? "" : `${schema}.`}${name}`;
      const last = entries.at(-1);
      if (last?.id && !last.what) last.what = described;
      else entries.push({ line: Number(line), id: "", what: described, sampled });
    }
  }
  return errors.split(/^psql:[^:\n]*:(?=\d+: )/m).flatMap((text) => {
    const [, line, code, message, more] = /^(\d+): (?:ERROR|FATAL): +(\w{5}): (.*)\n?([\s\S]*)$/.exec(text) ?? [];
    if (line === undefined) return [];
    const { id, what, sampled } = entries.findLast((each) => each.line <= Number(line)) ?? entries[0]!;
    const context = more!.replace(/^LOCATION: .*\n?/m, "");
    return [{ id, what, sampled, code: code!, message: message!, context }];
  });
}

/** An undefined or ambiguous name, or an unreachable foreign server. With samples, other errors may be due to missing rows. */
const isUnresolved = ({ code }: Fault) => /^(42(?!501)|08|HV)/.test(code);

/** A sample row violates a check constraint that it satisfies in the source. */
const isCheckViolation = ({ code, sampled }: Fault) => sampled && code === "23514";

type TargetInfo = Pick<Target, "plan" | "database" | "owner" | "container">;

/**
 * Returns the entries to skip: comments, and objects that only a superuser can create and that nothing else needs. Throws a
 * UserError with advice if anything else has failed.
 */
export function skippableFaults(
  all: readonly Fault[],
  remedies: readonly Remedy[],
  target: TargetInfo,
): readonly Fault[] {
  const faults = all.filter((fault) => !fault.sampled || isUnresolved(fault) || isCheckViolation(fault));
  if (faults.every(({ code, id, what }) => id && (code === "42501" || what.startsWith("comment ")))) return faults;
  const lines = faults.map(({ what, message, context }) => {
    const location = /^CONTEXT: +(.*)/m.exec(context)?.[1];
    return `- ${[what, message].filter(Boolean).join(": ")}${location ? ` (${location})` : ""}`;
  });
  const distinct = [...new Set(lines)];
  const more = distinct.length > 20 ? [`and ${distinct.length - 20} more`] : [];
  const adviseIf = (advice: string, applies: (fault: Fault) => boolean) => (faults.some(applies) ? [advice] : []);
  throw new UserError(
    [
      `The dry run failed: some objects of the source cannot be created in ${target.plan.stack}. Nothing was copied. PostgreSQL reported:`,
      ...distinct.slice(0, 20),
      ...more,
      ...formatRemedies(remedies),
      ...adviseWrappers(faults, target),
      ...adviseArrayFunctions(lines.join("\n")),
      ...adviseOnDisabledTriggers(lines.join("\n")),
      ...adviseIf(dictionaryAdvice, ({ message }) =>
        /could not open .*(dictionary|affix|stop-word|synonym|thesaurus) file/.test(message),
      ),
      ...adviseIf(localeAdvice, ({ message }) => /could not create locale/.test(message)),
      ...adviseIf(pathAdvice, ({ code, what }) => /^42/.test(code) && what.startsWith("materialized view ")),
      ...adviseIf(foreignServerAdvice, ({ code }) => /^08/.test(code)),
    ].join("\n"),
  );
}

/** Advice for aggregates on array functions whose types changed in PostgreSQL 14. It works on both versions, so the source stays usable. */
export function adviseArrayFunctions(errors: string): string[] {
  const calls = [
    ...errors.matchAll(/function (array_(?:append|prepend|cat|remove|replace))(\(any[a-z, ]+\)) does not exist/g),
  ];
  const statements = calls.map(([, name, types]) => {
    const values = types!.split(",").map((_, index) => `$${index + 1}`);
    return `  create function public.former_${name}${types} returns anyarray language sql immutable parallel safe as 'select pg_catalog.${name}(${values.join(", ")})';`;
  });
  if (statements.length === 0) return [];
  return [
    "Since PostgreSQL 14, these functions take different argument types. On the source, create a wrapper that works in every version:",
    ...new Set(statements),
    "Then redefine each affected aggregate on the source with `create or replace aggregate`, using the wrapper instead of the built-in function. Objects that use the aggregate need no change.",
    "If you only have a dump: in its SQL text (pg_restore -f old.sql), write anycompatiblearray for anyarray, and anycompatible for anyelement, wherever such an aggregate is named.",
  ];
}

const localeAdvice =
  "The cluster has only a few operating system locales, but all ICU locales. On the source, use an ICU collation instead: create collation … (provider = icu, locale = 'fr-FR')";

const pathAdvice =
  "PostgreSQL 17 refreshes materialized views without the session's search_path. If a view contains a query as a string, schema-qualify the names in that query.";

const foreignServerAdvice = `A materialized view reads from another server. The cluster's containers must be able to reach it at the address given in \`create server\` or \`dblink\`.\n${refreshAdvice}`;

const dictionaryAdvice =
  "The cluster has only the text search files that ship with PostgreSQL, and others cannot be added. Import a copy of the source in which the text search configurations use a built-in dictionary, such as german_stem, and the other dictionaries are dropped.";

/** A statement for the user to run on the source, and the reason for it. */
interface Remedy {
  readonly statement: string;
  /** The equivalent statement for the dry run. */
  readonly tried: string;
  readonly why: keyof typeof remedyIntroductions;
}

const remedyIntroductions = {
  searchPath:
    "PostgreSQL 17 runs the functions of indexes, constraints, generated columns and materialized views without the session's search_path. Set a search_path for these functions on the source, and import again:",
  checkConstraint:
    "These check constraints depend on other rows, which may not be loaded yet during the copy. Make them NOT VALID on the source, so that only new rows are checked, and import again:",
};

/** Remedies for functions that cannot resolve a name, and for check constraints that hold only on the source. */
export function remediesFor(
  faults: readonly Fault[],
  { functions, checks, path }: Omit<Samples, "statements">,
): Remedy[] {
  const unresolved = faults.filter(isUnresolved).map(({ message, context }) => `${message}\n${context}`);
  const functionName = (signature: string) => signature.replace(/\(.*$/, "").replace(/^.*\./, "").replaceAll('"', "");
  const needingPath = functions.filter((each) => unresolved.some((text) => text.includes(functionName(each))));
  const violated = checks.filter(({ name }) =>
    faults.some((fault) => isCheckViolation(fault) && /^CONSTRAINT NAME: +(.*)$/m.exec(fault.context)?.[1] === name),
  );
  const ownPath = `${path.replace('"$user", ', "")}, pg_temp`;
  return [
    ...needingPath
      .map((each) => `alter function ${each} set search_path = ${ownPath};`)
      .map((statement) => ({ statement, tried: statement, why: "searchPath" as const })),
    ...violated.map(({ statement, removal }) => ({ statement, tried: removal, why: "checkConstraint" as const })),
  ];
}

const formatRemedies = (remedies: readonly Remedy[]): string[] =>
  (["searchPath", "checkConstraint"] as const).flatMap((reason) => {
    const statements = remedies.filter(({ why }) => why === reason).map(({ statement }) => `  ${statement}`);
    return statements.length > 0 ? [remedyIntroductions[reason], ...statements] : [];
  });

/** Quotes an identifier only if it needs quotes. */
const nameInSql = (name: string) => (/^[a-z_][a-z0-9_]*$/.test(name) ? name : pg.escapeIdentifier(name));

function adviseWrappers(faults: readonly Fault[], { database, owner, container }: TargetInfo): string[] {
  const wrappers = faults.map(({ message }) => /permission denied for foreign-data wrapper (.*)/.exec(message)?.[1]);
  const statements = [...new Set(wrappers.filter((name) => name !== undefined))].map(
    (name) => `grant usage on foreign data wrapper ${nameInSql(name)} to ${nameInSql(owner)}`,
  );
  if (statements.length === 0) return [];
  return [
    `A role that may use a foreign-data wrapper can make the cluster connect to other servers. To allow that for ${owner}, run this, and import again:`,
    `  ${psqlCommand(container.commands.psql, database, statements)}`,
  ];
}
