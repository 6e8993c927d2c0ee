import { parse } from "yaml";
import {
  type BeforeAndAfter,
  type Change,
  type Changes,
  change,
  type Declared,
  mergeAcrossNodes,
  sortByCost,
} from "../../model/change.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { describeAccess, describeDurability } from "../../model/guarantees.ts";
import { asYaml } from "../../util/yaml.ts";
import { plannedShapes } from "../containerShapes.ts";
import { features } from "../features.ts";
import { keepSettings } from "../settings.ts";
import { clusterChanges, containerChanges, membershipChanges } from "./clusterChanges.ts";
import { codeChanges } from "./codeChanges.ts";
import { containerImpact } from "./containerImpact.ts";
import { parameterChanges } from "./parameterChanges.ts";
import { describeParameterRisks } from "./parameterRisks.ts";
import { portConflicts } from "./portConflicts.ts";

/**
 * Compares two declarations of a stack, and returns the impact on its cluster. A side is undefined if the stack is not
 * declared there. If the two come from different versions of the code, `replanned` is the newer code's plan for the
 * older stack file.
 */
export function compareDeclarations(
  before: Declared | undefined,
  after: Declared | undefined,
  replanned = before,
): Changes {
  const list =
    before && replanned && after
      ? [...editChanges(replanned, after), ...codeChanges(before, replanned)]
      : wholeStackChanges(before, after);
  const describeBoth = (describe: (declared: Declared) => string): BeforeAndAfter => ({
    ...(before && { before: describe(before) }),
    ...(after && { after: describe(after) }),
  });
  return {
    list: sortByCost(list),
    durability: describeBoth(({ spec }) => describeDurability(spec)),
    access: describeBoth(describeAccess),
  };
}

/** The change for a stack that is created or deleted. */
function wholeStackChanges(before: Declared | undefined, after: Declared | undefined): readonly Change[] {
  const nodeNames = (spec: ClusterSpec) => spec.nodes.map(({ name }) => name);
  if (after) return change("create", [`mode ${after.spec.mode}`], nodeNames(after.spec), describeParameterRisks(after));
  if (!before) return [];
  const danger = "the cluster keeps running, but no command can manage it without its stack file: destroy it first";
  return [{ cost: "refused", nodes: nodeNames(before.spec), text: "the stack file is deleted", danger }];
}

function editChanges(before: Declared, declared: Declared): readonly Change[] {
  const after = withRetainedSettings(before, declared);
  const [old, spec] = [before.spec, after.spec];
  if (old.mode !== spec.mode && [old.mode, spec.mode].includes("logical")) {
    const text = `mode = ${spec.mode} (was ${old.mode}): a cluster can't switch between physical and logical replication; declare a new stack`;
    return [{ cost: "refused", nodes: [], text }];
  }
  const kept = spec.nodes.map(({ name }) => name).filter((name) => old.nodes.some((node) => node.name === name));
  const ofKeys = [
    ...membershipChanges(old, spec, kept),
    ...mergeAcrossNodes(kept, (name) => [
      ...containerChanges(old, spec, name),
      ...parameterChanges(before, after, name),
    ]),
    ...clusterChanges(old, spec),
    ...features.flatMap((each) => each.edits?.(before, after) ?? []),
    ...portConflicts(before, after),
  ];
  return [...ofKeys, ...containerImpact(plannedShapes(before), after, ofKeys)];
}

/** `after`, with the settings of `before` that stay in force although they are no longer declared. */
export function withRetainedSettings(before: Declared, after: Declared): Declared {
  const scopes = after.plan.scopes.map((scope) => {
    const previous = before.plan.scopes.find(({ name }) => name === scope.name);
    if (previous === undefined) return scope;
    const declared = parse(scope.settings);
    const kept = keepSettings(declared, parse(previous.settings), after.plan);
    return kept === declared ? scope : { ...scope, settings: asYaml(kept) };
  });
  return { ...after, plan: { ...after.plan, scopes } };
}
