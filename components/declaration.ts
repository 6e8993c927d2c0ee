import * as pulumi from "@pulumi/pulumi";
import type { ClusterPlan } from "../src/model/clusterPlan.ts";
import type { ClusterSpec } from "../src/model/clusterSpec.ts";
import type { Machine } from "../src/operations/machines/survey.ts";
import { secretKeys } from "../src/plan/stackFile/keys.ts";
import { type RawStack, validateSpec } from "../src/plan/stackFile/validate.ts";
import type { ProgramCluster } from "../src/pulumi/renamedStack.ts";
import type { StackState } from "../src/pulumi/state.ts";
import { UserError } from "../src/util/userError.ts";
import type { ClusterArgs } from "./args.ts";
import type { Inputs } from "./inputs.ts";

/** The arguments for a stack file's cluster, as `loadSpec` reads it. */
export interface SpecArgs {
  readonly spec: ClusterSpec;
  /** Ignored, like `caFile`: both are derived from the spec. The index.ts of an earlier release passes them. */
  readonly plan?: ClusterPlan;
  readonly caFile?: string;
}

/** How a cluster is identified in Pulumi's state. */
export interface Identity {
  /** Prefix of resource names. Empty for a stack file's cluster, whose resource names are API. */
  readonly prefix: string;
  /** Set if the user's own program declares the cluster. */
  readonly inProgram?: ProgramCluster & { readonly args: RawStack };
}

export interface Declaration extends Identity {
  readonly spec: ClusterSpec;
  /** The secret keys that are set. */
  readonly secrets: Readonly<Record<string, pulumi.Output<string>>>;
  /** Only in a program, for a cluster with `hosts` or with outputs. */
  readonly survey?: Survey | undefined;
}

/** What is known of a program's cluster once its inputs are resolved. */
export interface Survey {
  readonly state: StackState;
  readonly unknown: Inputs<ClusterArgs>["unknown"];
  /** `sources`: the outputs that give the machine's addresses. */
  readonly machines: readonly (Machine & { readonly sources: readonly pulumi.Output<unknown>[] })[];
}

/** The clusters declared so far, by stack resource: one process may run many programs. */
const clusterNames = new WeakMap<object, Set<string>>();

/** Validates the constructor's arguments, which come from a stack file or from the user's own program. */
export function readDeclaration(name: string, args: ClusterArgs | SpecArgs): Declaration {
  const run = pulumi.runtime.getStackResource() ?? clusterNames;
  const all = (clusterNames.get(run) ?? new Set<string>()).add(name);
  clusterNames.set(run, all);
  if ("spec" in args) {
    const config = new pulumi.Config();
    return { spec: args.spec, prefix: "", secrets: collectSecrets((key) => config.getSecret(key)) };
  }
  const secrets = secretsOf(args);
  const config = Object.fromEntries(Object.entries(args).filter(([key]) => !(key in secrets)));
  const stack = `${pulumi.getStack()}-${name}`;
  try {
    const source = `PostgresCluster "${name}"`;
    const raw = { stack, config, secure: Object.keys(secrets), source };
    return { spec: validateSpec(raw), prefix: `${name}-`, secrets, inProgram: { name, all, args: raw } };
  } catch (error) {
    throw error instanceof UserError ? new pulumi.RunError(error.message) : error;
  }
}

function collectSecrets(read: (key: string) => pulumi.Input<string> | undefined): Declaration["secrets"] {
  const entries = secretKeys.flatMap((key) => {
    const value = read(key);
    return value === undefined ? [] : [[key, pulumi.secret(value)] as const];
  });
  return Object.fromEntries(entries);
}

/** The component's own inputs, for policies and the console. Of a stack file, which Pulumi records as config, only the mode. */
export function registeredInputs(args: ClusterArgs | SpecArgs): pulumi.Inputs {
  return "spec" in args ? { mode: args.spec.mode } : { ...args, ...secretsOf(args) };
}

const secretsOf = (args: ClusterArgs) =>
  collectSecrets((key) => args[key as keyof ClusterArgs] as pulumi.Input<string> | undefined);
