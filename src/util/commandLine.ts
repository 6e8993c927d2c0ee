import { existsSync, readFileSync } from "node:fs";

/** Whether this code runs from an installed npm package, as opposed to a git clone. */
export const isInstalled = import.meta.dirname.includes("/node_modules/");

/** The way the user invokes a command, ready for options to be appended: `npm run up --`. */
export function commandLine(verb: string): string {
  if (isInstalled && !hasScript(verb)) return `npx postgres-cluster ${verb}`;
  return verb === "env" ? "npm run --silent env --" : `npm run ${verb} --`;
}

/** Whether the user's package.json has the script that `init` writes for `verb` ("VERB" in --help stands for any). */
function hasScript(verb: string): boolean {
  const file = `${import.meta.dirname.split("/node_modules/")[0]}/package.json`;
  return (
    existsSync(file) && readFileSync(file, "utf8").includes(`"exec postgres-cluster ${verb === "VERB" ? "up" : verb}"`)
  );
}

/** The way the user invokes a command without options: `npm run up`. */
export const commandName = (verb: string): string => commandLine(verb).replace(/ --$/, "");

/** Remedy text that tells the operator to run `up`. Findings use `upRepairs`, which also sets `repairedByUp`. */
export const upRepairsText = ({ stack }: { readonly stack: string }, options = ""): string =>
  `\`${commandLine("up")} --stack ${stack}${options}\` repairs this`;

/** Quotes any text as one literal word for a POSIX shell. */
export const shellQuote = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** The command that shows the log of one of a stack's containers. */
export const logsCommand = (stack: string, container: string): string =>
  `${commandLine("logs")} --stack ${stack} ${container}`;

/**
 * The command that opens psql as superuser on the current primary, or on `node`. psql's own options may follow. A remedy names its
 * database with `-d`: the default is the application's, which may be read-only, closed or gone.
 */
export const superuserPsql = (stack: string, node?: string): string =>
  `${commandLine("psql")} --stack ${stack} --superuser${node === undefined ? "" : ` --node ${node}`} --`;

/**
 * A shell command that runs `statements` in `database`, safely quoted. `psql` is the result of `superuserPsql`;
 * `options` is appended to the connection string.
 */
export function psqlCommand(psql: string, database: string, statements: readonly string[], options?: string): string {
  const isPlainName = /^\w+$/.test(database);
  const name = isPlainName ? database : `'${database.replaceAll(/[\\']/g, "\\$&")}'`;
  const target = isPlainName && options === undefined ? name : `dbname=${name}${options ?? ""}`;
  // A database's owner chooses its search_path, and can so replace the built-in functions that a superuser calls.
  const callsBuiltIn =
    database !== "postgres" && statements.some((each) => /\bselect (?!postgres_cluster\.)/.test(each));
  const all = callsBuiltIn ? ["set search_path = pg_catalog", ...statements] : statements;
  return [psql, "-d", shellWord(target), ...all.map((each) => `-c ${shellWord(each)}`)].join(" ");
}

const shellWord = (text: string) => (/^[\w-]+$/.test(text) ? text : shellQuote(text));
