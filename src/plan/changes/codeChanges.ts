import { isDeepStrictEqual } from "node:util";
import { parse } from "yaml";
import {
  type Change,
  type Changes,
  type Cost,
  change,
  type Declared,
  difference,
  mergeAcrossNodes,
  withAddedChanges,
} from "../../model/change.ts";
import { parameterChanges } from "./parameterChanges.ts";

/** The changes that a new version of the code causes. `replanned` is its plan for the unedited stack file. */
export function codeChanges(before: Declared, replanned: Declared): readonly Change[] {
  if (before === replanned) return [];
  const nodes = before.spec.nodes.map(({ name }) => name);
  const changedArgs = Object.entries(replanned.containers ?? {}).map(([name, args]) => {
    const oldArgs = before.containers?.[name] ?? {};
    const keys = Object.keys({ ...oldArgs, ...args }).filter((key) => !isDeepStrictEqual(oldArgs[key], args[key]));
    return [name, keys] as const;
  });
  const [oldSettings, newSettings] = [before, replanned].map(({ plan }) => parse(plan.scopes[0]!.settings));
  const settings = Object.keys({ ...oldSettings, ...newSettings }).filter((key) => key !== "postgresql");
  const files = Object.entries(replanned.plan.files).filter(
    ([path, text]) => withoutParameters(path, before.plan.files[path]) !== withoutParameters(path, text),
  );
  const changes = [
    ...replacementChanges(nodes, Object.fromEntries(changedArgs)),
    ...mergeAcrossNodes(nodes, (name) => parameterChanges(before, replanned, name)),
    ...settings.flatMap((key) => change("reload", difference(key, oldSettings[key], newSettings[key]))),
    ...files.flatMap(([path]) => change("reload", [`${path} is rendered differently`])),
  ];
  return changes.map((each) => ({ ...each, byCode: true }));
}

/** The roles of containers that clients connect to. Each is also the cost of replacing such a container. */
const endpointRoles = ["proxy", "pool"] as const;

/** The changes for replacing containers. `changedArgs` names the Docker arguments that differ, by container. */
function replacementChanges(
  nodes: readonly string[],
  changedArgs: Readonly<Record<string, readonly string[]>>,
): Change[] {
  const replacementOf = (name: string, cost: Cost) => {
    const keys = changedArgs[name] ?? [];
    return keys.length === 0 ? [] : change(cost, [`container changed: ${keys.join(", ")}`], [name]);
  };
  const others = Object.keys(changedArgs).filter((name) => !nodes.includes(name));
  return [
    ...mergeAcrossNodes(nodes, (name) => replacementOf(name, "replace")),
    ...others.flatMap((name) => replacementOf(name, endpointRoles.find((each) => name.startsWith(each)) ?? "inPlace")),
  ];
}

/**
 * Adds the containers that Pulumi replaces although no edit explains it, because the image or the code differs.
 * `changedArgs` names the Docker arguments that differ, by container.
 */
export function withReplacedContainers(
  changes: Changes,
  plan: Declared["plan"],
  changedArgs: Readonly<Record<string, readonly string[]>>,
): Changes {
  const nodes = plan.nodes.map(({ name }) => name);
  const isReported = (name: string) => {
    const endpointRole = nodes.includes(name) ? undefined : endpointRoles.find((each) => name.startsWith(each));
    const coveringCosts: readonly Cost[] = endpointRole ? [endpointRole] : ["replace", "clone", "remove"];
    return changes.list.some(
      (each) =>
        ["create", "network"].includes(each.cost) ||
        (coveringCosts.includes(each.cost) && (endpointRole || each.nodes.length === 0 || each.nodes.includes(name))),
    );
  };
  const others = Object.fromEntries(Object.entries(changedArgs).filter(([name]) => !isReported(name)));
  const added = replacementChanges(nodes, others).map((each) => ({ ...each, byCode: true as const }));
  return withAddedChanges(changes, added);
}

/** Removes the PostgreSQL parameters, which are compared separately, from a Patroni config file. */
function withoutParameters(path: string, text = ""): string {
  const config = path.endsWith(".yml") && parse(text);
  if (!config?.postgresql?.parameters) return text;
  return JSON.stringify({ ...config, postgresql: { ...config.postgresql, parameters: undefined } });
}
