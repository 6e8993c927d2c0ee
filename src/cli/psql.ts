import { createReadStream, createWriteStream, openSync } from "node:fs";
import { resolve } from "node:path";
import { Readable } from "node:stream";
import { isatty } from "node:tty";
import { chooseLogin, type LoginOptions } from "../cluster/proxy/login.ts";
import { containerOf } from "../docker/clusterContainers.ts";
import { type AttachedProgram, runAttached } from "../docker/terminal.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { internalHostName, paths } from "../model/paths.ts";
import { appliedCluster, prepareApplied } from "../reconcile/appliedCluster.ts";
import { loadRunningPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { callerDir } from "../util/project.ts";
import { forwardingInterrupts } from "../util/signals.ts";
import { UserError } from "../util/userError.ts";
import { chooseNode } from "./chooseNode.ts";
import { type PsqlArguments, translatePsqlArguments } from "./psqlArguments.ts";

export interface PsqlOptions extends LoginOptions {
  readonly stack: string;
  readonly readOnly?: boolean;
  readonly node?: string;
  readonly superuser?: boolean;
  /** psql's own options. */
  readonly rest: readonly string[];
}

type Session = Pick<AttachedProgram, "environment" | "secretFile"> & {
  readonly plan: ClusterPlan;
  readonly node: string;
};

/** libpq's variables that configure a session. Those that choose a server or a login are replaced by the options. */
const sessionVariables = [
  "PGOPTIONS",
  "PGTZ",
  "PGDATESTYLE",
  "PGGEQO",
  "PGCLIENTENCODING",
  "PGAPPNAME",
  "PGCONNECT_TIMEOUT",
];

/** Runs the psql of a node's container on this terminal, so that no client has to be installed. Returns psql's exit code. */
export async function psql(options: PsqlOptions): Promise<number> {
  const translated = translatePsqlArguments(options.rest);
  const input = openInput(translated);
  const { plan, node, environment, secretFile } = await (options.superuser ? asSuperuser(options) : asRole(options));
  const outputFiles = translated.outputs.map(({ index, file, appends }) => ({
    index,
    stream: createWriteStream(file, { fd: openLocalFile(file, appends ? "a" : "w") }),
  }));
  const inherited = sessionVariables.flatMap((name) => (process.env[name] ? [[name, process.env[name]]] : []));
  return forwardingInterrupts((interrupts) =>
    runAttached(containerOf(plan, node), {
      command: ["psql", ...translated.args],
      // The home directory is the data volume.
      environment: { ...Object.fromEntries(inherited), ...environment, PSQL_HISTORY: "/tmp/psql_history" },
      secretFile,
      input,
      outputFiles,
      interrupts,
    }),
  );
}

/** Connects over the node's Unix socket. Needs neither Pulumi's state nor a password, so it also works after a failed `up`. */
async function asSuperuser(options: PsqlOptions): Promise<Session> {
  const plan = await loadRunningPlan(options.stack);
  await prepare({ docker: "answers", cluster: plan.stack, quiet: true });
  return {
    plan,
    node: await chooseNode(plan, options),
    environment: { PGDATABASE: options.database ?? plan.database },
  };
}

/** Connects with TLS and the role's password, so that the session has the rights and settings that an application has. */
async function asRole(options: PsqlOptions): Promise<Session> {
  const applied = await appliedCluster(await prepareApplied(options.stack, { quiet: true }), options.stack);
  const { role, database, password } = chooseLogin(applied, options);
  const node = await chooseNode(applied.plan, options);
  const tls = { PGSSLMODE: "verify-full", PGSSLROOTCERT: paths.ca };
  return {
    plan: applied.plan,
    node,
    environment: { PGHOST: internalHostName(node), PGUSER: role, PGDATABASE: database, ...tls },
    secretFile: { variable: "PGPASSFILE", line: `*:*:*:${role}:${password.replaceAll(/[\\:]/g, "\\$&")}` },
  };
}

function openLocalFile(file: string, flags: "r" | "w" | "a"): number {
  const path = resolve(callerDir("psql"), file);
  try {
    return openSync(path, flags);
  } catch (error) {
    const action = flags === "r" ? "read" : "write";
    throw new UserError(`Cannot ${action} ${path}: ${(error as NodeJS.ErrnoException).code}`, { cause: error });
  }
}

function openInput({ script, readsInput }: PsqlArguments): NodeJS.ReadableStream {
  if (script !== undefined) return createReadStream(script, { fd: openLocalFile(script, "r") });
  // On a terminal, the pager reads the keyboard.
  return readsInput || (isatty(0) && isatty(1)) ? process.stdin : Readable.from([]);
}
