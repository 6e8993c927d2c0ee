import { type ClusterSpec, type NodeSpec, stableNameOf } from "../../model/clusterSpec.ts";
import { versionOf } from "../../model/postgres/versions.ts";
import { addNodes, editStackValue, removeNodes, removeNodeVersions } from "./edit.ts";
import { parseStackFile } from "./fromFile.ts";
import { validateSpec } from "./validate.ts";

// The edits that the steps of a major upgrade make to a stack file's text. All functions are pure.

export const specFromText = (stack: string, text: string): ClusterSpec => validateSpec(parseStackFile(stack, text));

/** Sets the cluster's version, which decides the set of nodes that clients reach. */
export const withVersion = (stack: string, text: string, version: number): string =>
  editStackValue(stack, text, "postgres", `${version}`);

/** Adds a copy of each node, with PostgreSQL `version`. `taken` names removed nodes whose volumes still exist. */
export function withUpgradeNodes(stack: string, text: string, version: number, taken: readonly string[]): string {
  const spec = specFromText(stack, text);
  const rawNodes = parseStackFile(stack, text).config.nodes as readonly object[];
  const current = spec.nodes.map(({ name }) => name);
  const names = upgradeNodeNames(current, version, taken);
  const logicalKeys = (node: NodeSpec) => ({
    succeeds: stableNameOf(node),
    ...(node.follows && { follows: names[current.indexOf(node.follows)] }),
  });
  const others = spec.nodes.map((node, index) => ({
    ...rawNodes[index],
    name: names[index],
    postgres: version,
    ...(spec.logical && logicalKeys(node)),
  }));
  return addNodes(stack, text, versionOf(spec), others);
}

/** Removes the nodes whose version differs from the cluster's, and the key `postgres` of the remaining nodes. */
export function withoutOtherVersionNodes(stack: string, text: string): string {
  const others = specFromText(stack, text).nodes.filter(({ postgres }) => postgres !== undefined);
  const names = others.map(({ name }) => name);
  return removeNodeVersions(stack, removeNodes(stack, text, names));
}

/** Names for the added nodes. Numbered names continue (`pg-4` after `pg-3`); others get a suffix (`north-v18`). */
export function upgradeNodeNames(
  current: readonly string[],
  version: number,
  taken: readonly string[] = [],
): readonly string[] {
  const [, prefix] = /^(.*?)\d+$/.exec(current[0]!) ?? [];
  const numberOf = (name: string) =>
    prefix !== undefined && !prefix.endsWith("-v") && name.startsWith(prefix)
      ? Number(name.slice(prefix.length))
      : Number.NaN;
  if (current.map(numberOf).every(Number.isInteger)) {
    const last = Math.max(...[...current, ...taken].map(numberOf).filter(Number.isInteger));
    return current.map((_, index) => `${prefix}${last + 1 + index}`);
  }
  for (let attempt = 1; ; attempt++) {
    const names = current.map(
      (name) => `${name.replace(/-v\d+(-\d+)?$/, "")}-v${version}${attempt > 1 ? `-${attempt}` : ""}`,
    );
    if (!names.some((name) => taken.includes(name) || current.includes(name))) return names;
  }
}
