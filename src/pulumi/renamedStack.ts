import type { ClusterPlan } from "../model/clusterPlan.ts";
import { commandLine, commandName } from "../util/commandLine.ts";
import { UserError } from "../util/userError.ts";
import { type RecordedResource, resourceNameOf } from "./state.ts";

/**
 * Throws a UserError after `pulumi stack rename`, which would recreate everything under the new name and leave the data
 * behind: Docker can't rename volumes. `own`: the Pulumi stack, which the cluster is named after. `prefix`: of its
 * resources' names.
 */
export function refuseRenamedStack(
  { stack, network }: Pick<ClusterPlan, "stack" | "network">,
  resources: readonly RecordedResource[],
  { own = stack, prefix = "" } = {},
): void {
  const networks = resources.filter(({ type }) => type === "docker:index/network:Network");
  const recordedNetwork = networks.find(({ urn }) => resourceNameOf(urn).startsWith(`${prefix}network`))?.inputs?.name;
  if (recordedNetwork === undefined || recordedNetwork === network) return;
  const previousStack = recordedNetwork.slice(0, recordedNetwork.length - (stack.length - own.length));
  throw new UserError(
    [
      `Stack ${own} was renamed from ${previousStack}. Its containers and data volumes still have the old name, and Docker can't rename volumes. Nothing was changed.`,
      `To keep using them, undo the rename: pulumi stack rename ${previousStack} --stack ${own}`,
      `To get the data into a cluster with the new name, undo the rename, then run: ${commandLine("restore")} --stack ${previousStack} --as ${own}`,
    ].join("\n"),
  );
}

/** A cluster that is declared in a user's own Pulumi program. */
export interface ProgramCluster {
  readonly name: string;
  /** The names of all clusters in that program. */
  readonly all: ReadonlySet<string>;
}

/**
 * The refusal for a new cluster while the state has one that is no longer declared: Pulumi would remove the old one,
 * and clients would get an empty database. An alias does not help, since volumes are found by name. Otherwise
 * undefined.
 */
export function describeRenamedCluster(
  { name, all }: ProgramCluster,
  resources: readonly RecordedResource[],
): string | undefined {
  const hook = /:PostgresCluster\$command:local:Command::(.+)-convergence$/;
  const deployed = resources.flatMap(({ urn }) => hook.exec(urn)?.[1] ?? []);
  const undeclared = deployed.filter((each) => !all.has(each));
  if (deployed.includes(name) || undeclared.length === 0) return undefined;
  return [
    `PostgresCluster "${name}" would begin with an empty database, and "${undeclared.join('", "')}" would be removed. Nothing was changed.`,
    "A cluster can't be renamed: its volumes are named after it, and Docker can't rename volumes. Restore the previous name.",
    `To move the data to the new name, declare both clusters and copy it: ${commandName("import")}`,
  ].join("\n");
}

/**
 * The refusal for a cluster that has containers but is new to Pulumi, which identifies it by its aliases and its URN
 * (including the types of all parents). `isPartlyCreated`: the state already has parts of the new cluster, so Pulumi
 * ignores aliases.
 */
export function describeReparentedCluster(stack: string, urn: string, isPartlyCreated: boolean): string {
  const [stackPart, project, types = "", ...name] = urn.split("::");
  const ownType = types.split("$").at(-1)!;
  // A cluster that has no parent now must have had one, whose type is unknown here.
  const previousUrn = ownType === types ? "URN" : [stackPart, project, ownType, ...name].join("::");
  const undoFirst = isPartlyCreated ? "undo that change and run `pulumi up` once. After that, " : "";
  return [
    `${stack} has containers, and Pulumi does not know them as those of ${urn}. They were left as they are.`,
    `If you changed this cluster's parent in your program: ${undoFirst}add its previous URN to its options:`,
    `  aliases: ["${previousUrn}"]`,
    "To find the previous URN: pulumi stack --show-urns",
  ].join("\n");
}
