import { spawn } from "node:child_process";
import { createReadStream, statSync } from "node:fs";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { versions } from "../core/postgres/versions.ts";
import { UserError } from "../core/userError.ts";
import type { Progress } from "../toolchain/run.ts";
import { NewerSource, newestReadable } from "./checks.ts";
import { type Conninfo, display } from "./conninfo.ts";
import type { Target } from "./target.ts";
import { readFiles, type Toolbox } from "./toolbox.ts";
import { serveVolume, volumeOf } from "./volumeServer.ts";

/** What `--from` names, as a server that the toolbox reaches as `source`. */
export interface OpenSource extends AsyncDisposable {
  readonly conninfo: Conninfo;
  /** That its address names, by libpq's names. */
  readonly files: Readonly<Record<string, string>>;
  /** For people. */
  readonly name: string;
}

/** `address`: what `from` is, if it is one. */
export async function openSource(
  tools: Toolbox,
  target: Target,
  from: string,
  address: Conninfo | undefined,
  jobs: number,
  progress: Progress,
): Promise<OpenSource> {
  const volume = volumeOf(from);
  if (volume) {
    const server = await progress.step(`Starting the server of volume ${volume.volume}`, () =>
      serveVolume(tools, target, volume.volume, volume.database),
    );
    await tools.define("source", server.conninfo);
    return { ...server, name: from };
  }
  const conninfo =
    address ?? (await progress.step(`Loading ${from} into a server of its own`, () => serveDump(tools, from, jobs)));
  const files = address ? readFiles(address) : {};
  await tools.define("source", conninfo, files);
  // What runs in the toolbox ends with it.
  return { conninfo, files, name: address ? display(address) : from, [Symbol.asyncDispose]: async () => {} };
}

const given = "/tmp/given";
const user = "postgres_cluster_import";

/**
 * Loads a dump of any format into a server that lives as long as the toolbox. So a dump is imported as a database is: what can't
 * come over is known before, and every row is compared.
 */
async function serveDump(tools: Toolbox, path: string, jobs: number): Promise<Conninfo> {
  await hand(tools, path);
  await tools.run(startServer);
  const isArchive = await recognise(tools);
  const roles = rolesIn(
    await tools.run(
      isArchive ? `pg_restore --create --schema-only -f - ${given} | ${statements}` : `${statements} < ${given}`,
    ),
  );
  const forEach = (statement: (role: string) => string) =>
    tools.container.run(
      ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-U", user, "-d", "import"],
      roles.map((role) => `do $$ begin ${statement(role)}; exception when others then null; end $$;`).join("\n"),
    );
  // A dump may make things as one of them.
  await forEach((role) => `create role ${role} superuser`);
  const load = isArchive
    ? `pg_restore --exit-on-error -U ${user} -d import -j ${jobs} ${given} && ${properties}`
    : `psql -Xq -v ON_ERROR_STOP=1 -U ${user} -d import -o /dev/null -f ${given}`;
  await tools.run(`${load} && rm -rf ${given}`).catch((error: UserError) => {
    throw new UserError(`The dump can't be loaded. Nothing was copied. PostgreSQL says:
${error.message}`);
  });
  // A superuser needs no rights, and policies don't hold for him: what they have in the dump would not count.
  await forEach((role) => `alter role ${role} nosuperuser`);
  return { host: "/run/postgresql", port: "5432", user, dbname: await loadedDatabase(tools) };
}

/** How sessions of the database begin: an archive has that for a database that it makes itself, by that one's name. */
const properties = `pg_restore --create -L /dev/null -f - ${given} |
  sed -En 's/^(ALTER (ROLE ("([^"]|"")*"|[^" ]+) IN )?DATABASE )("([^"]|"")*"|[^" ]+) SET /\\1import SET /p' |
  psql -Xq -v ON_ERROR_STOP=1 -U ${user} -d postgres`;

/** Into the container: who can read a file here need not be who can there. */
async function hand(tools: Toolbox, path: string): Promise<void> {
  let isFolder: boolean;
  try {
    isFolder = statSync(path).isDirectory();
  } catch {
    throw new UserError(
      `There is no dump ${path}. After --from comes postgres://user@host:5432/database, a dump (a file or folder that pg_dump has made), or volume:NAME.`,
    );
  }
  const take = isFolder ? `mkdir ${given} && tar -x -C ${given}` : `cat > ${given}`;
  const { input, output, errors } = await tools.container.open(["bash", "-c", `${take} && echo taken`]);
  const answers = Promise.all([text(output), text(errors)]);
  const source = isFolder
    ? spawn("tar", ["-C", path, "-c", "."], { stdio: ["ignore", "pipe", "inherit"] }).stdout
    : createReadStream(path);
  await pipeline(source, input);
  const [said, complaint] = await answers;
  if (!said.includes("taken"))
    throw new UserError(`${path} can't be copied: ${complaint.trim() || "the copy broke off"}`);
}

/** A dump of all databases makes the role `postgres` itself. */
const startServer = `cd /tmp && cp -a /usr/local/share/trial server && echo 'local all all trust' > hba
options='-c listen_addresses= -c unix_socket_directories=/run/postgresql -c hba_file=/tmp/hba -c fsync=off -c full_page_writes=off'
options="$options -c wal_level=minimal -c max_wal_senders=0 -c max_wal_size=8GB -c autovacuum=off -c maintenance_work_mem=256MB"
pg_ctl start --silent --wait -D server -l log -o "$options" || { cat log; exit 1; }
psql -Xq -d postgres -c 'create role ${user} superuser login'
psql -Xq -U ${user} -d postgres -c 'alter role postgres rename to ${user}_first' -c 'create database import template template0'
if [ "$(head -c 2 ${given} 2>/dev/null | od -An -tx1 | tr -d ' ')" = 1f8b ]; then mv ${given} ${given}.gz && gunzip ${given}.gz; fi`;

/** pg_restore knows its own formats, and says so of a plain dump. */
async function recognise(tools: Toolbox): Promise<boolean> {
  const { exitCode, stderr } = await tools.container.exec(["pg_restore", "--list", given]);
  if (exitCode === 0) return true;
  if (/text format dump/.test(stderr)) return false;
  const [own, newest] = [await newestReadable(tools), Math.max(...versions)];
  if (/unsupported version/.test(stderr) && own < newest) throw new NewerSource(newest, own);
  // Anything else that is text, such as a dump that somebody has edited.
  const { exitCode: binary } = await tools.container.exec(["bash", "-c", `head -c 100000 ${given} | grep -qP '\\x00'`]);
  if (binary !== 0) return false;
  throw new UserError(`This is no dump that can be read: ${stderr.trim()}`);
}

/** Without rows, and only lines that can name a role. */
const statements = `awk '/^COPY .* FROM stdin;$/ { rows = 1 } !rows; /^\\\\\\.$/ { rows = 0 }' | { grep -aE '^(ALTER|GRANT|REVOKE|CREATE POLICY|CREATE ROLE|SET SESSION) ' || true; }`;

/** Pure. As SQL: roles that a dump refers to without making them. One too many does no harm where it is loaded. */
export function rolesIn(text: string): string[] {
  const name = String.raw`(?:"(?:[^"]|"")+"|[a-z_][\w$]*)`;
  const made = new Set([...text.matchAll(new RegExp(`^CREATE ROLE (${name});`, "gm"))].map(([, role]) => role!));
  const named = text.matchAll(
    new RegExp(String.raw`\b(?:TO|FROM|FOR ROLE|AUTHORIZATION|ALTER ROLE) (${name}(?:, ${name})*)`, "g"),
  );
  const all = [...named].flatMap(([, list]) => list!.match(new RegExp(name, "g")) ?? []);
  return [...new Set(all)].filter((role) => !made.has(role));
}

/** A dump may make a database of its own. */
async function loadedDatabase(tools: Toolbox): Promise<string> {
  const list = `psql -XAt -U ${user} -d postgres -c "select datname from pg_database where not datistemplate and datname not in ('postgres', 'import')"`;
  const names = (await tools.run(list)).split("\n").filter(Boolean);
  if (names.length > 1)
    throw new UserError(
      `The dump has several databases: ${names.join(", ")}. Import a dump of each: pg_dump -Fc -f ${names[0]}.dump ${names[0]}`,
    );
  return names[0] ?? "import";
}
