import { createInterface } from "node:readline/promises";
import { Writable } from "node:stream";
import { writeStderr } from "../util/output.ts";
import { UserError } from "../util/userError.ts";

/** Connection parameters, by libpq's keywords (PostgreSQL manual, 34.1.2). */
export type Conninfo = Readonly<Record<string, string>>;

/** Parameters allowed in a URL's query string. Other programs add their own, such as Prisma's `schema`; those are rejected. */
const knownParameters = [
  "host hostaddr port dbname user password",
  "sslmode sslrootcert sslcert sslkey sslpassword sslsni sslcrl sslnegotiation",
  "channel_binding require_auth gssencmode krbsrvname options application_name",
  "connect_timeout tcp_user_timeout keepalives keepalives_idle keepalives_interval keepalives_count",
].flatMap((names) => names.split(" "));

/** Parameters that name files on the user's machine. The files have to be copied into the container. */
export const fileParameters = ["sslrootcert", "sslcert", "sslkey", "sslcrl"] as const;

export const isUrl = (text: string): boolean => /^postgres(ql)?:\/\//.test(text);

/** Names and passwords may contain any character, but these are reserved in a URL. */
const encodingHint = `In a user name, password or database name, write %40 for @, %3A for :, %2F for /, %3F for ?, %23 for # and %25 for %.
Or leave the password out: it is read from PGPASSWORD, or prompted for.`;

/** Parses `postgres://user:password@host:port/database?…` as libpq does. Error messages never contain the password. */
export function parseUrl(url: string): Conninfo {
  const parts =
    /^postgres(?:ql)?:\/\/(?:([^:@/?#]*)(?::([^@/?#]*))?@)?(\[[^\]]+\]|[^:/?#@,[\]]*)(?::(\d+))?(?:\/([^/?#@]*))?(?:\?([^#]*))?$/.exec(
      url,
    );
  if (parts === null) {
    throw new UserError(
      `The --from URL is not valid. It must look like postgres://user@host:5432/database, with one host.\n${encodingHint}`,
    );
  }
  const [, user, password, host, port, dbname, query = ""] = parts;
  const pairs = query
    .split("&")
    .filter(Boolean)
    .map((pair) => {
      const [name = "", ...value] = pair.split("=");
      if (name === "ssl" && value[0] === "true") return ["sslmode", "require"];
      if (knownParameters.includes(name)) return [name, decode(value.join("="))];
      throw new UserError(
        `The --from URL has the unsupported parameter ?${name}=…. Remove it. The supported parameters are ${knownParameters.join(", ")}.`,
      );
    });
  const urlParts = { user, password, host: host?.replace(/^\[(.*)\]$/, "$1"), port, dbname };
  const given = Object.entries(urlParts).flatMap(([name, value]) => (value ? [[name, decode(value)]] : []));
  const conninfo: Conninfo = Object.fromEntries([...given, ...pairs]);
  const missing = (["user", "dbname"] as const).find((name) => !conninfo[name]);
  if (missing) {
    const what = { user: "user", dbname: "database" }[missing];
    throw new UserError(`The --from URL names no ${what}: postgres://user@host:5432/database`);
  }
  return { host: "localhost", port: "5432", ...conninfo };
}

function decode(text: string): string {
  let decoded: string;
  try {
    decoded = decodeURIComponent(text);
  } catch {
    throw new UserError(`The --from URL has an invalid percent-encoding.\n${encodingHint}`);
  }
  if (/[\0\r\n]/.test(decoded)) throw new UserError("The --from URL contains a line break.");
  return decoded;
}

/** The connection as a URL without the password, for messages. */
export function formatUrl({ user, host = "", port, dbname }: Conninfo): string {
  const [name, database] = [user, dbname].map((part) => encodeURIComponent(part ?? ""));
  return `postgres://${name}@${host.includes(":") ? `[${host}]` : host}:${port}/${database}`;
}

/** A section of libpq's service file. The password goes into `passwordFile`, because libpq strips trailing spaces in a service file. */
export function renderService(name: string, { password: _, ...rest }: Conninfo, passwordFile: string): string {
  const lines = Object.entries({ ...rest, passfile: passwordFile }).map(([key, value]) => {
    // The file has no quoting: the rest of such a value would become another parameter, or name another database.
    if (!/[\n\r]/.test(value) && !(key === "dbname" && /[ \t\v\f]$/.test(value))) return `${key}=${value}\n`;
    throw new UserError(
      `Cannot connect with ${key} ${JSON.stringify(value)}, which has a line break or ends with a space. Rename it first.`,
    );
  });
  return `[${name}]\n${lines.join("")}`;
}

export const renderPassword = (password: string): string => `*:*:*:*:${password.replaceAll(/[\\:]/g, "\\$&")}\n`;

/** A keyword/value connection string, as stored in a subscription. */
export const renderConninfo = (conninfo: Conninfo): string =>
  Object.entries(conninfo)
    .map(([key, value]) => `${key}='${value.replaceAll(/[\\']/g, "\\$&")}'`)
    .join(" ");

/** The inverse of `renderConninfo`. */
export const parseConninfo = (text: string): Conninfo =>
  Object.fromEntries(
    [...text.matchAll(/(\w+)='((?:[^\\']|\\.)*)'/gs)].map(([, key, value]) => [
      key!,
      value!.replaceAll(/\\(.)/gs, "$1"),
    ]),
  );

/** Adds a missing password from PGPASSWORD or a prompt. One in the URL would show in the shell history and the process list. */
export async function withPassword(conninfo: Conninfo): Promise<Conninfo> {
  if (conninfo.password !== undefined) return conninfo;
  const { PGPASSWORD } = process.env;
  if (PGPASSWORD !== undefined) return { ...conninfo, password: PGPASSWORD };
  if (!process.stdin.isTTY || !process.stderr.isTTY) return conninfo;
  writeStderr(`Password of ${conninfo.user} (empty if it needs none): `);
  const noEcho = new Writable({ write: (_chunk, _encoding, done) => done() });
  const readline = createInterface({ input: process.stdin, output: noEcho, terminal: true });
  readline.on("SIGINT", () => process.kill(process.pid, "SIGINT")); // in raw mode, Ctrl-C sends no signal
  try {
    const password = await readline.question("");
    writeStderr("\n");
    return password ? { ...conninfo, password } : conninfo;
  } finally {
    readline.close();
  }
}
