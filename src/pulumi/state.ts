import { isMultiHost } from "../model/addresses.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { shellQuote } from "../util/commandLine.ts";
import { readJsonFile } from "../util/jsonFile.ts";
import { secretValues } from "../util/redact.ts";
import { stackStateFile } from "./backend.ts";
import type { Prepared } from "./prepared.ts";
import { capturePulumi } from "./runPulumi.ts";

/** A resource as Pulumi records it. */
export interface RecordedResource {
  readonly urn: string;
  readonly type: string;
  readonly id?: string;
  readonly parent?: string;
  /** When the resource was last created or updated. */
  readonly modified?: string;
  /** The resource was deleted, and its replacement has not been created yet. */
  readonly pendingReplacement?: boolean;
  /** The replacement exists, and this resource is waiting to be deleted. */
  readonly delete?: boolean;
  readonly outputs?: {
    readonly caCertificate?: unknown;
    readonly stdout?: unknown;
    /** A certificate's validity period, in ISO 8601. */
    readonly validityStartTime?: string;
    readonly validityEndTime?: string;
    readonly earlyRenewalHours?: number;
  };
  /** The provider's URN and id, as `URN::id`. */
  readonly provider?: string;
  readonly inputs?: {
    readonly name?: string;
    readonly host?: string;
    readonly triggers?: readonly unknown[];
    readonly labels?: readonly { readonly label: string; readonly value: string }[];
    readonly environment?: Readonly<Record<string, string>>;
  };
}

export const resourceNameOf = (urn: string): string => urn.split("::").at(-1)!;

/** An operation that Pulumi started but never saw finish, because its process was killed. */
export interface PendingOperation {
  readonly type: "creating" | "updating" | "deleting" | "reading" | "importing";
  readonly resource: RecordedResource;
}

/** What a stack's state records about its resources. */
export interface StackState {
  readonly resources: readonly RecordedResource[];
  readonly pending: readonly PendingOperation[];
}

interface Deployment {
  readonly resources?: readonly RecordedResource[];
  readonly pending_operations?: readonly PendingOperation[];
  readonly secrets_providers?: { readonly type: string; readonly state?: { readonly salt?: string } };
}

const stateOf = (deployment: Deployment | undefined): StackState => ({
  resources: deployment?.resources ?? [],
  pending: deployment?.pending_operations ?? [],
});

/** Parses the output of `pulumi stack export`. With `--show-secrets`, each secret becomes its value. */
export const parseStackState = (text: string): StackState => stateOf(JSON.parse(text, revealSecret).deployment);

/** The key that marks a secret, an asset or another special value in a state. */
export const secretSignature = "4dabf18193072939515e22adb298388d";
const revealSecret = (_: string, value: Record<string, string> | null): unknown =>
  value?.[secretSignature] === "1b47061264138c4ac30d75fd1eb44270" && value.plaintext
    ? JSON.parse(value.plaintext, revealSecret)
    : value;

export const revealSecrets = <T>(value: T): T => JSON.parse(JSON.stringify(value), revealSecret);

/** Whether a program's secret inputs have made values secret that the checks read. */
export const hasSecretInputs = ({ resources }: StackState): boolean =>
  resources.some(({ inputs }) => inputs?.environment?.[secretValues] !== undefined);

/** Reads an uncompressed state file of a file backend. Undefined before the stack's first update. */
export function readStateFile(file: string): Deployment | undefined {
  const copy = `cp ${shellQuote(`${file}.bak`)} ${shellQuote(file)}`;
  const remedy = `the cluster does not need this file to run. Before the next \`up\`, restore Pulumi's previous state: ${copy}`;
  return readJsonFile<{ checkpoint?: { latest?: Deployment } }>(file, remedy)?.checkpoint?.latest;
}

/** Undefined if a file backend has no such stack, or if reading the state needs the Pulumi CLI and `prepared` has none. */
export async function findStackState(prepared: Prepared, stack: string): Promise<StackState | undefined> {
  const file = stackStateFile(prepared.backend, stack);
  if (prepared.backend.folder !== undefined && file === undefined) return undefined;
  if (prepared.pulumi === undefined && !file?.endsWith(".json")) return undefined;
  return readStackState(prepared, stack);
}

/** The state of an existing stack: from the state file if possible, which is instant; otherwise from `pulumi stack export`. */
export async function readStackState(prepared: Prepared, stack: string): Promise<StackState> {
  const file = stackStateFile(prepared.backend, stack);
  if (file?.endsWith(".json")) return stateOf(readStateFile(file));
  return parseStackState(await capturePulumi(prepared, ["stack", "export", "--stack", stack]));
}

/** Whether the state has a cluster without `hosts` while the spec has them, or the reverse. `prefix`: of the resources' names. */
export function changesHostsKey(
  resources: readonly RecordedResource[],
  spec: Pick<ClusterSpec, "hosts">,
  prefix = "",
): boolean {
  const network = `PostgresCluster$docker:index/network:Network::${prefix}network`;
  return resources.some(({ urn }) => (isMultiHost(spec) ? urn.endsWith(network) : urn.includes(`${network}-`)));
}
