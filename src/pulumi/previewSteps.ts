import { stripVTControlCharacters } from "node:util";
import { CommandError } from "../util/subprocess.ts";
import { UserError } from "../util/userError.ts";
import type { Prepared } from "./prepared.ts";
import type { ProgramVariables } from "./programVariables.ts";
import { capturePulumi } from "./runPulumi.ts";
import { diagnoseSecretsFailure } from "./stack.ts";
import { resourceNameOf } from "./state.ts";

/** A step as `pulumi preview --json` lists it. */
export interface PreviewStep {
  readonly op: string;
  readonly urn: string;
  readonly oldState?: {
    readonly inputs?: Inputs;
    readonly outputs?: Readonly<Record<string, unknown>> & { readonly ports?: readonly unknown[] };
  };
  readonly newState?: { readonly inputs?: Inputs };
  readonly detailedDiff?: Readonly<Record<string, unknown>> | null;
}
type Inputs = { readonly environment?: Readonly<Record<string, string>> } & Readonly<Record<string, unknown>>;

/** Runs `pulumi preview` and returns its steps, including those of unchanged resources. */
export async function readPreviewSteps(
  prepared: Prepared,
  stack: string,
  extraArgs: readonly string[],
  variables: ProgramVariables,
): Promise<readonly PreviewStep[]> {
  try {
    const args = ["preview", "--json", "--show-sames", "--stack", stack, ...extraArgs];
    return JSON.parse(await capturePulumi(prepared, args, undefined, variables)).steps;
  } catch (error) {
    await diagnoseSecretsFailure(prepared, stack);
    const errors = error instanceof CommandError ? parsePreviewErrors(error.stdout) : [];
    if (errors.length === 0) throw error;
    throw new UserError(`Pulumi's preview failed:\n${errors.join("\n")}`, { cause: error });
  }
}

interface Diagnostic {
  readonly severity: string;
  readonly message: string;
}

/** The errors in the output of `pulumi preview --json`, which reports them nowhere else. Empty if the output is not JSON. */
export function parsePreviewErrors(stdout: string): readonly string[] {
  let preview: { readonly diagnostics?: readonly Diagnostic[] };
  try {
    preview = JSON.parse(stdout);
  } catch {
    return [];
  }
  const errors = (preview.diagnostics ?? []).filter(({ severity }) => severity === "error");
  return [...new Set(errors.map(({ message }) => stripVTControlCharacters(message).trim()))];
}

/** The distinct top-level properties that a step changes. For a hook, the names of the environment variables. */
export const changedPropertiesOf = ({ detailedDiff }: PreviewStep): readonly string[] => {
  const names = Object.keys(detailedDiff ?? {}).map((path) => path.replace(/^environment\./, "").replace(/[.[].*/, ""));
  return [...new Set(names)];
};

export function replacedContainers(steps: readonly PreviewStep[]): Readonly<Record<string, readonly string[]>> {
  const replaced = steps.filter(
    ({ op, urn }) => op === "replace" && urn.includes("docker:index/container:Container::"),
  );
  const reasons = (step: PreviewStep) => (step.detailedDiff ? changedPropertiesOf(step) : ["marked for replacement"]);
  return Object.fromEntries(replaced.map((step) => [resourceNameOf(step.urn), reasons(step)]));
}
