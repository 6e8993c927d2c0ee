import { isDeepStrictEqual } from "node:util";
import { parse } from "yaml";
import { type Change, change, type Declared, difference, mergeAcrossNodes } from "../../model/change.ts";
import { replacementChanges } from "./containerImpact.ts";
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
    ...replacementChanges(replanned.plan, Object.fromEntries(changedArgs)),
    ...mergeAcrossNodes(nodes, (name) => parameterChanges(before, replanned, name)),
    ...settings.flatMap((key) => change("reload", difference(key, oldSettings[key], newSettings[key]))),
    ...files.flatMap(([path]) => change("reload", [`${path} is rendered differently`])),
  ];
  return changes.map((each) => ({ ...each, byCode: true }));
}

/** Removes the PostgreSQL parameters, which are compared separately, from a Patroni config file. */
function withoutParameters(path: string, text = ""): string {
  const config = path.endsWith(".yml") && parse(text);
  if (!config?.postgresql?.parameters) return text;
  return JSON.stringify({ ...config, postgresql: { ...config.postgresql, parameters: undefined } });
}
