import { ContainerNotRunning } from "../docker/container.ts";
import { describeError } from "../docker/describeError.ts";
import type { Change, Changes, Declared } from "../model/change.ts";
import type { Finding } from "../model/finding.ts";
import type { Connections } from "../postgres/connections.ts";
import type { ProgramCluster } from "../pulumi/renamedStack.ts";
import type { StackState } from "../pulumi/state.ts";
import { commandLine } from "../util/commandLine.ts";
import { Unreadable, UserError } from "../util/userError.ts";

/** A guard's result. `unknown`: it could not get its evidence. That remedy must not destroy data. */
export type Verdict =
  | { readonly result: "pass"; readonly warnings: readonly string[] }
  | { readonly result: "refuse"; readonly reason: string }
  | { readonly result: "unknown"; readonly detail: string; readonly remedy: string };

export const pass = (warnings: readonly string[] = []): Verdict => ({ result: "pass", warnings });
export const refuse = (reason: string): Verdict => ({ result: "refuse", reason });
export const unknown = (detail: string, remedy: string): Verdict => ({ result: "unknown", detail, remedy });

/** For a check that returns its reason to refuse, and throws if it cannot read its evidence. */
export const refuseIf = (reason: string | undefined): Verdict => (reason === undefined ? pass() : refuse(reason));

/** For a check that refuses with a UserError. An error with a `cause`, or from a container, is a failed reading. */
export async function refuseIfThrows(check: () => unknown): Promise<Verdict> {
  try {
    await check();
    return pass();
  } catch (error) {
    const isFailedReading = error instanceof Unreadable || error instanceof ContainerNotRunning;
    if (!(error instanceof UserError) || isFailedReading || error.cause) throw error;
    return refuse(error.message);
  }
}

/** A condition that must hold before a deployment changes anything. */
export interface Guard<Context> {
  /** Completes "Cannot check …". */
  readonly subject: string;
  /** Leaves the cluster unchanged. An error counts as `unknown`. */
  check(context: Context): Verdict | Promise<Verdict>;
}

/** What a part of the product adds to the list in operations/up/guards.ts. */
export interface Guards {
  /** May this project and this state deploy to these hosts? Run concurrently, before any container is started. */
  readonly target?: readonly Guard<TargetContext>[];
  /** Can the cluster take this declaration? Run in order, unless `up` finds that nothing was edited. */
  readonly edit?: readonly Guard<EditContext>[];
}

/** One run of `up`, `preview` or plain Pulumi, with the declaration that it would apply. */
export interface Deployment extends Declared {
  /** Pulumi's state before this run. Rejects if it cannot be read. */
  readonly state: Promise<StackState>;
  readonly isPreview: boolean;
  readonly allowsDataLoss: boolean;
  /** The containers that Pulumi's preview replaces, by name. Plain Pulumi shows that preview itself. */
  readonly replaced?: Promise<object>;
  /** The caller lists losses itself, and asks before it causes them. */
  readonly showsLosses?: boolean;
  /** A restore has just replaced the data, so no host has any that is still needed. */
  readonly isAfterRestore?: boolean;
  /** In a program with `hosts`: the names of those whose machine Pulumi keeps. */
  readonly keptMachines?: readonly string[] | undefined;
  /** Set under plain Pulumi. `prefix`: of the resources' names. `inProgram`: there is no stack file. */
  readonly pulumi?: {
    readonly stack: string;
    readonly prefix: string;
    readonly inProgram?: ProgramCluster | undefined;
  };
  /** For a preview of an edited `postgres` key: rehearses the upgrade, and describes what it would cost. */
  readonly forecastUpgrade?: (before: Declared, version: number) => Promise<string>;
}

export interface TargetContext extends Deployment {
  /** The last applied declaration, according to the cluster's own record. */
  readonly record: Promise<Declared | undefined>;
}

export interface EditContext extends Deployment {
  /** Undefined if no `up` has completed yet. */
  readonly edit: Edit | undefined;
  /** The name of the image to be deployed. */
  readonly image: string;
  readonly connections: Connections;
  /** Of the declared hosts. The applied plan may have other machines, even under the same names. */
  readonly unreachableHosts: Promise<ReadonlyMap<string | undefined, string>>;
}

/** How a declaration differs from an existing cluster. */
export interface Edit {
  /** The last applied declaration, with Patroni's current settings. */
  readonly applied: Declared;
  /** The declarations that an `up` has begun to apply since, and not finished. Any part of them may be in force. */
  readonly unfinished?: readonly Declared[];
  readonly changes: Changes;
  /** The health checks that do not pass. */
  readonly faults: Promise<readonly Finding[]>;
  /** Data that exists only on a primary whose container will be replaced or removed. */
  readonly losses: Promise<readonly Change[]>;
}

/** A guard for an existing cluster. A new one passes. */
export const editGuard = (subject: string, check: Guard<EditContext & Edit>["check"]): Guard<EditContext> => ({
  subject,
  check: (context) => (context.edit ? check({ ...context, ...context.edit }) : pass()),
});

/** The remedy for an edit that cannot be checked while the cluster is broken. */
export const repairFirst = "undo the edit, run `up` to repair the cluster, and then apply the edit again";

/** Why a deployment must not continue. */
export interface Objection {
  readonly result: "refuse" | "unknown";
  /** That of the guard. */
  readonly subject: string;
  readonly text: string;
}

export interface GuardOutcome {
  /** From the first guard of the list that did not pass. */
  readonly objection?: Objection;
  readonly warnings: readonly string[];
}

/** Never rejects. There is no objection only if every guard has returned `pass`. */
export async function runGuards<Context extends { readonly plan: { readonly stack: string } }>(
  guards: readonly Guard<Context>[],
  context: Context,
  { concurrently = false } = {},
): Promise<GuardOutcome> {
  const run = async (guard: Guard<Context>): Promise<Verdict> => {
    try {
      return await guard.check(context);
    } catch (error) {
      return unknownAfter(error, context.plan.stack);
    }
  };
  const finished = concurrently ? await Promise.all(guards.map(run)) : [];
  const warnings: string[] = [];
  for (const [index, guard] of guards.entries()) {
    const verdict = finished[index] ?? (await run(guard));
    if (verdict.result !== "pass") return { objection: objectionTo(guard.subject, verdict), warnings };
    warnings.push(...verdict.warnings);
  }
  return { warnings };
}

/** The verdict for a reading that has thrown `error`. */
export function unknownAfter(error: unknown, stack: string): Extract<Verdict, { result: "unknown" }> {
  if (error instanceof Unreadable) return { result: "unknown", detail: error.detail, remedy: error.remedy };
  const remedy = `\`${commandLine("status")} --stack ${stack}\` shows what to repair; then run this command again`;
  return { result: "unknown", detail: describeError(error), remedy };
}

export function objectionTo(subject: string, verdict: Exclude<Verdict, { result: "pass" }>): Objection {
  if (verdict.result === "refuse") return { result: "refuse", subject, text: verdict.reason };
  const text = `Cannot check ${subject}: ${verdict.detail}\nWhat to do: ${verdict.remedy}`;
  return { result: "unknown", subject, text };
}
