import { spawn } from "node:child_process";
import { createReadStream, statSync } from "node:fs";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { librariesOf, withLibraries } from "../../features/databases/libraries.ts";
import { versions } from "../../model/postgres/versions.ts";
import { startIsolatedServer } from "../../postgres/isolatedServer.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import type { Conninfo } from "../../replication/conninfo.ts";
import { UserError } from "../../util/userError.ts";
import { clientToolsVersion, missingExtensionsError, NewerSourceError } from "./checks.ts";
import { adviseArrayFunctions } from "./dryRun.ts";
import { adviseRefresh } from "./dumpRestore.ts";
import {
  extensionsIn,
  type Line,
  outlineFilter,
  parseOutline,
  requireCompleteDump,
  rolesIn,
  sedEditsFor,
  tablespacesIn,
  unknownLocales,
} from "./dumpText.ts";
import { listNonEmptyDatabases } from "./nonEmptyDatabases.ts";
import type { ImportContext, Target } from "./target.ts";

const dumpPath = "/tmp/given";
const user = "postgres_cluster_import";
const server = { host: "/run/postgresql", port: "5432", user };

/**
 * Loads a dump of any format into a temporary server in the client tools container. The dump is then imported like a live
 * database: with a dry run, and a comparison of every row.
 */
export async function serveDump({ tools, target, jobs, progress }: ImportContext, path: string): Promise<Conninfo> {
  await uploadDump(tools, path);
  await tools.run(unzip);
  const isArchive = await detectArchive(tools);
  const lines = parseOutline(
    await tools.run(
      isArchive
        ? `pg_restore --create --schema-only -f - ${dumpPath} | ${outlineFilter}`
        : `${outlineFilter} < ${dumpPath}`,
    ),
  );
  if (!isArchive) await adaptPlainDump(tools, lines, progress.note);
  // An archive is loaded into the existing database `import`, so its `\connect` lines do not count.
  await startServer(
    tools,
    target,
    extensionsIn(isArchive ? lines.filter(({ text }) => text.startsWith("CREATE")) : lines, "import"),
  );
  const run = (statements: readonly string[]) =>
    tools.container.run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-U", user, "-d", "import"], statements.join("\n"));
  await run(tablespacesIn(lines).map((name) => `create tablespace ${name} location '';`));
  const roles = rolesIn(lines.map(({ text }) => text).join("\n"));
  const forEachRole = (statement: (role: string) => string) =>
    run(roles.map((role) => `do $$ begin ${statement(role)}; exception when others then null; end $$;`));
  // Superusers for now, because a dump may create objects as any of these roles.
  await forEachRole((role) => `create role ${role} superuser`);
  const load = isArchive
    ? `pg_restore --list ${dumpPath} | sed -E '/^[0-9]+; [0-9]+ [0-9]+ SCHEMA - public /d' > /tmp/loaded &&
      pg_restore --exit-on-error -U ${user} -d import -j ${jobs} -L /tmp/loaded ${dumpPath} && ${restoreSettingsScript}`
    : `psql -Xq -v ON_ERROR_STOP=1 -U ${user} -d import -o /dev/null -f ${dumpPath}`;
  await tools.run(`${load} && rm -rf ${dumpPath}`).catch((error: UserError) => {
    throw new UserError(`The dump cannot be loaded. Nothing was copied. PostgreSQL reported:
${[error.message, ...adviseArrayFunctions(error.message), ...adviseRefresh(error.message)].join("\n")}`);
  });
  // A superuser bypasses privileges and policies, so the import would ignore those of these roles.
  await forEachRole((role) => `alter role ${role} nosuperuser`);
  return { ...server, dbname: await findLoadedDatabase(tools, progress.note) };
}

/** Applies the archive's session defaults to `import`. pg_restore prints them only with `--create`, for the original name. */
const restoreSettingsScript = `pg_restore --create -L /dev/null -f - ${dumpPath} |
  sed -En 's/^(ALTER (ROLE ("([^"]|"")*"|[^" ]+) IN )?DATABASE )("([^"]|"")*"|[^" ]+) SET /\\1import SET /p' |
  psql -Xq -v ON_ERROR_STOP=1 -U ${user} -d postgres`;

/** Streams the dump into the container, whose user may lack the permission to read the file on the host. */
async function uploadDump(tools: ClientTools, path: string): Promise<void> {
  let isFolder: boolean;
  try {
    isFolder = statSync(path).isDirectory();
  } catch {
    throw new UserError(
      `There is no dump ${path}. --from takes postgres://user@host:5432/database, a dump (a file or folder written by pg_dump), or volume:NAME.`,
    );
  }
  const receive = isFolder ? `mkdir ${dumpPath} && tar -x -C ${dumpPath}` : `cat > ${dumpPath}`;
  const { input, output, errors } = await tools.container.open(["bash", "-c", `${receive} && echo taken`]);
  const outputs = Promise.all([text(output), text(errors)]);
  const source = isFolder
    ? spawn("tar", ["-C", path, "-c", "."], { stdio: ["ignore", "pipe", "inherit"] }).stdout
    : createReadStream(path);
  await pipeline(source, input);
  const [stdout, stderr] = await outputs;
  if (!stdout.includes("taken"))
    throw new UserError(`${path} can't be copied: ${stderr.trim() || "the transfer was interrupted"}`);
}

/** For bash: the first two bytes of the dump, in hexadecimal. */
const magic = `$(head -c 2 ${dumpPath} 2>/dev/null | od -An -tx1 | tr -d ' ')`;

const unzip = `if [ "${magic}" = 1f8b ]; then mv ${dumpPath} ${dumpPath}.gz && gunzip ${dumpPath}.gz; fi`;

/** True for a pg_dump archive, false for SQL text. Throws a UserError for anything else. */
async function detectArchive(tools: ClientTools): Promise<boolean> {
  const { exitCode, stderr } = await tools.container.exec(["pg_restore", "--list", dumpPath]);
  if (exitCode === 0) return true;
  if ((await tools.run(`echo ${magic}`)) === "fffe")
    throw new UserError(
      "The dump is in UTF-16, as PowerShell's > writes it, which also changes bytes that are not ASCII. Nothing was copied. Take the dump again, and let pg_dump write the file: pg_dump -Fc -f old.dump …",
    );
  if (/text format dump/.test(stderr)) return false;
  const [toolsVersion, newest] = [await clientToolsVersion(tools), Math.max(...versions)];
  if (/unsupported version/.test(stderr) && toolsVersion < newest) throw new NewerSourceError(newest, toolsVersion);
  // Any other text counts as SQL, such as a dump that was edited by hand.
  const isText = `[ -f ${dumpPath} ] && cmp -s <(head -c 100000 ${dumpPath}) <(head -c 100000 ${dumpPath} | tr -d '\\0')`;
  if ((await tools.container.exec(["bash", "-c", isText])).exitCode === 0) return false;
  throw new UserError(`The file is not a readable dump: ${stderr.trim()}
If it is compressed with anything but gzip, decompress it first. If it was taken with \`docker exec -t\`, which corrupts binary output, take it again without -t.`);
}

/** A terminal (`docker exec -t`) and Windows add a carriage return to every line, even inside function bodies and strings. */
const stripCarriageReturns = String.raw`if [ "$(head -n 1 ${dumpPath})" = $'--\r' ]; then LC_ALL=C sed -i 's/\r$//' ${dumpPath}; fi`;

/** Rejects a truncated plain dump, and removes the statements that work only on its original server. */
async function adaptPlainDump(tools: ClientTools, lines: readonly Line[], say: (line: string) => void): Promise<void> {
  requireCompleteDump(lines);
  await tools.run(stripCarriageReturns);
  const locales = unknownLocales(lines, (await tools.run("locale -a")).split("\n"));
  if (locales.length > 0)
    say(`The sort order of text will differ from the source's: the cluster has no locale ${locales.join(", ")}.`);
  const edits = sedEditsFor(lines, locales);
  if (edits.length > 0) await tools.run(`LC_ALL=C sed -Ei "$1" ${dumpPath}`, edits.join("\n"));
}

/**
 * Starts the temporary server with the libraries that `extensions` need, and without background workers, so that no pg_cron job
 * runs. The role `postgres` is renamed, because a pg_dumpall dump creates it.
 */
async function startServer(
  tools: ClientTools,
  target: Target,
  extensions: Readonly<Record<string, string>>,
): Promise<void> {
  const available = (await tools.run('basename -s .control "$(pg_config --sharedir)"/extension/*.control')).split("\n");
  const missing = Object.keys(extensions).filter((name) => !available.includes(name));
  if (missing.length > 0) throw missingExtensionsError(target, missing);
  const databases = Object.entries(extensions).map(([extension, name]) => ({
    name,
    extensions: [extension],
    remove: false,
  }));
  const { parameters } = withLibraries({ postgresql: { parameters: {} } }, librariesOf(databases)).postgresql;
  const settings = Object.entries({ ...parameters, ...loadingSettings }).map(([name, value]) => `--${name}=${value}`);
  await startIsolatedServer(tools.container, settings);
  await tools.run(`psql -Xq -d postgres -c 'create role ${user} superuser login' &&
    psql -Xq -U ${user} -d postgres -c 'alter role postgres rename to ${user}_first' -c 'create database import template template0'`);
}

const loadingSettings = {
  fsync: "off",
  full_page_writes: "off",
  wal_level: "minimal",
  max_wal_senders: 0,
  max_wal_size: "8GB",
  autovacuum: "off",
  maintenance_work_mem: "256MB",
  allow_in_place_tablespaces: "on",
  max_locks_per_transaction: 2048,
  default_text_search_config: "pg_catalog.english", // as initdb sets it
};

/** Finds the database to import: a dump may create databases of its own. */
async function findLoadedDatabase(tools: ClientTools, say: (line: string) => void): Promise<string> {
  const names = await listNonEmptyDatabases(tools, server);
  const [first] = names;
  if (first === undefined)
    throw new UserError(
      "The dump has no table. Nothing was copied. Did pg_dump fail, or was it given another database?",
    );
  if (names.filter((name) => name !== "postgres").length > 1)
    throw new UserError(
      `The dump has several databases: ${names.join(", ")}. Import a dump of each: pg_dump -Fc -f ${first}.dump ${first}`,
    );
  if (names.length > 1) say(`Only the dump's database ${first} is imported, NOT the objects in its database postgres.`);
  return first;
}
