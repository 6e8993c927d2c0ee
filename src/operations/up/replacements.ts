import { isDeepStrictEqual } from "node:util";
import type { Changes } from "../../model/change.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { withReplacedContainers } from "../../plan/changes/containerImpact.ts";
import { changedPropertiesOf, type PreviewStep, replacedContainers } from "../../pulumi/previewSteps.ts";
import { type RecordedResource, resourceNameOf } from "../../pulumi/state.ts";
import { commandLine } from "../../util/commandLine.ts";

/** Those arguments of `pulumi up` that select resources, which `pulumi preview` takes too. */
export function selectionArgs(args: readonly string[]): readonly string[] {
  const takesValue = (arg = "") => /^(-t|--target|--exclude|--replace|--target-replace)$/.test(arg);
  return args.filter(
    (arg, index) => /^(-t|--target|--exclude|--replace|--refresh)/.test(arg) || takesValue(args[index - 1]),
  );
}

/**
 * Why `up` stops, if Pulumi would replace a running container although its declaration is unchanged: the Docker
 * provider then sees a difference that may return after every run. `recorded`: Pulumi's state before the refresh.
 */
export function explainUnexpectedReplacements(
  plan: ClusterPlan,
  changes: Changes,
  steps: readonly PreviewStep[],
  recorded: readonly RecordedResource[],
): string | undefined {
  const unexpected = steps.filter((step) => {
    const { list } = withReplacedContainers(changes, plan, replacedContainers([step]));
    return list.length > changes.list.length && !hasReason(step, recorded);
  });
  if (unexpected.length === 0) return undefined;
  const listed = unexpected.map((step) => `${resourceNameOf(step.urn)} (${changedPropertiesOf(step).join(", ")})`);
  const options = unexpected.map(({ urn }) => `--replace '**::${resourceNameOf(urn)}'`).join(" ");
  return `Pulumi would replace ${listed.join(", ")}, although no edit requires that.
Docker reports other values than were declared, as after a \`docker update\`. \`preview --diff\` shows them.
To accept the replacement, which may interrupt clients: ${commandLine("up")} --stack ${plan.stack} ${options}`;
}

/** Whether the container is broken, is declared differently, or has no diff at all, as with `--replace`. */
function hasReason(step: PreviewStep, recorded: readonly RecordedResource[]): boolean {
  const before: Readonly<Record<string, unknown>> = recorded.find(({ urn }) => urn === step.urn)?.inputs ?? {};
  const { mustRun, name, ports, networkDatas } = step.oldState?.outputs ?? {};
  // A container that keeps exiting has no published ports.
  const isBroken = !mustRun || !networkDatas || name !== before.name || (before.ports !== undefined && !ports?.length);
  const isEdited = (key: string) => !isDeepStrictEqual(before[key], step.newState?.inputs?.[key]);
  return isBroken || !step.detailedDiff || changedPropertiesOf(step).some(isEdited);
}
