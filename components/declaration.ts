import * as pulumi from "@pulumi/pulumi";
import type { ClusterPlan } from "../src/model/clusterPlan.ts";
import type { ClusterSpec } from "../src/model/clusterSpec.ts";
import { type Fault, Faults } from "../src/model/keys/faults.ts";
import { secretKeys } from "../src/plan/stackFile/keys.ts";
import { type RawStack, validateSpec } from "../src/plan/stackFile/validate.ts";
import type { ProgramCluster } from "../src/pulumi/renamedStack.ts";
import { UserError } from "../src/util/userError.ts";
import type { ClusterArgs } from "./args.ts";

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
  const secrets = collectSecrets((key) => args[key as keyof ClusterArgs] as pulumi.Input<string> | undefined);
  const config = Object.fromEntries(Object.entries(args).filter(([key]) => !(key in secrets)));
  const stack = `${pulumi.getStack()}-${name}`;
  try {
    const source = `PostgresCluster "${name}"`;
    refuseUnresolvedArgs(args, secretKeys, source);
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

/**
 * Throws a UserError for outputs and promises, except at the keys in `secrets`. The arguments decide which resources exist, so
 * their values are needed at once; a promise would be read as an empty object.
 */
export function refuseUnresolvedArgs(args: object, secrets: readonly string[], source: string): void {
  const faults = new Faults();
  for (const [key, value] of Object.entries(args)) {
    if (secrets.includes(key) && isUnresolved(value)) continue;
    for (const fault of findUnresolved(value, key)) faults.add(fault);
  }
  faults.throwIfAny(source);
}

const isUnresolved = (value: unknown): boolean => pulumi.Output.isInstance(value) || value instanceof Promise;

/** The text that Pulumi substitutes for an output in a template string. */
const stringifiedOutput = /Calling \[to(?:String|JSON)\] on an \[Output<T>\]/;

function findUnresolved(value: unknown, path: string): readonly Fault[] {
  if (isUnresolved(value)) {
    const remedy = "await the promise, or read the value from pulumi.Config or a StackReference's getOutputDetails";
    return [{ path, problem: "is an output or a promise", allowed: "a plain value", remedy }];
  }
  if (typeof value === "string" && stringifiedOutput.test(value)) {
    const allowed = "a plain string; for a secret also pulumi.interpolate`…`";
    return [{ path, problem: "has an output in a template string, which does not give its value", allowed }];
  }
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, each]) =>
    findUnresolved(each, Array.isArray(value) ? `${path}[${key}]` : `${path}.${key}`),
  );
}
