import { createReadStream, openSync } from "node:fs";
import { resolve } from "node:path";
import { chooseLogin, type LoginOptions } from "../cluster/proxy/login.ts";
import { containerOf } from "../docker/clusterContainers.ts";
import { type AttachedProgram, runAttached } from "../docker/terminal.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { internalHostName, paths } from "../model/paths.ts";
import { appliedCluster, prepareApplied } from "../reconcile/appliedCluster.ts";
import { loadRunningPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { forwardingInterrupts } from "../util/signals.ts";
import { UserError } from "../util/userError.ts";
import { chooseNode } from "./chooseNode.ts";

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

/** Runs the psql of a node's container on this terminal, so that no client has to be installed. Returns psql's exit code. */
export async function psql(options: PsqlOptions): Promise<number> {
  const { args, file } = takeFileOption(options.rest);
  const input = file === undefined ? process.stdin : openScript(file);
  const { plan, node, environment, secretFile } = await (options.superuser ? asSuperuser(options) : asRole(options));
  return forwardingInterrupts((interrupts) =>
    runAttached(containerOf(plan, node), {
      command: ["psql", ...args],
      // The home directory is the data volume.
      environment: { ...environment, PSQL_HISTORY: "/tmp/psql_history" },
      secretFile,
      input,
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

/** psql can't open this machine's files, so the script of `-f FILE` has to reach it through standard input. */
export function takeFileOption(given: readonly string[]): { args: readonly string[]; file?: string } {
  const files: string[] = [];
  const args: string[] = [];
  for (let index = 0; index < given.length; index++) {
    const arg = given[index]!;
    // Options without a value may precede `f` in the same word, as in `-1f`.
    const [, option, attached] = /^(-[01aAbeEHnqsStxXz]*f|--file(?:=|$))(.*)$/s.exec(arg) ?? [];
    const file = option === undefined ? undefined : attached || given[++index];
    if (file === undefined) args.push(arg);
    else args.push(option!.replace("=", ""), "-");
    if (file !== undefined) files.push(file);
  }
  if (files.length > 1) {
    throw new UserError(
      `psql runs in the node's container, and can be given one file only. For several: cat ${files.join(" ")} | …`,
    );
  }
  return files[0] === undefined || files[0] === "-" ? { args } : { args, file: files[0] };
}

function openScript(file: string): NodeJS.ReadableStream {
  // `npm run` changes to the project's folder, and keeps the user's own in INIT_CWD.
  const { npm_lifecycle_event: script, INIT_CWD: userDir = "" } = process.env;
  const path = resolve(script === "psql" ? userDir : "", file);
  try {
    return createReadStream(path, { fd: openSync(path, "r") });
  } catch (error) {
    throw new UserError(`Cannot read ${path}: ${(error as NodeJS.ErrnoException).code}`, { cause: error });
  }
}
