import { isMapping, type RawMapping } from "../../model/keys/faults.ts";
import { lookUp } from "../../util/lookUp.ts";

/**
 * Expands dotted keys into nested mappings: without `--path`, `pulumi config set resources.memory 2GB` writes a key
 * named `resources.memory`. A dotted key that is also set in its mapping is ambiguous. It stays as it is, and
 * validation refuses it as unknown.
 */
export function expandDottedKeys(config: RawMapping, keys: readonly string[]): RawMapping {
  const isPath = (key: string) => key.includes(".") && keys.includes(key.split(".")[0]!);
  const entries = Object.entries(config);
  let result: RawMapping = Object.fromEntries(entries.filter(([key]) => !isPath(key)));
  for (const [key, value] of entries.filter(([key]) => isPath(key))) {
    result = insertAtPath(result, key.split("."), value) ?? { ...result, [key]: value };
  }
  return result;
}

/** Returns `mapping` with `value` at a path. Undefined if another value is in the way. */
function insertAtPath(
  mapping: RawMapping,
  [first = "", ...rest]: readonly string[],
  value: unknown,
): RawMapping | undefined {
  const existing = lookUp(mapping, first);
  if (rest.length === 0) return existing === undefined ? { ...mapping, [first]: value } : undefined;
  if (existing !== undefined && !isMapping(existing)) return undefined;
  const inner = insertAtPath(existing ?? {}, rest, value);
  return inner && { ...mapping, [first]: inner };
}

/** Restores dotted names in `parameters`: `pulumi config set --path` turns `a.b` into nested mappings. */
export function flattenParameters(section: RawMapping): RawMapping {
  const flatten = (values: RawMapping, prefix = ""): [string, unknown][] =>
    Object.entries(values).flatMap(([name, value]) =>
      isMapping(value) ? flatten(value, `${prefix}${name}.`) : [[`${prefix}${name}`, value]],
    );
  const { parameters, nodes } = section;
  return {
    ...section,
    ...(isMapping(parameters) && { parameters: Object.fromEntries(flatten(parameters)) }),
    ...(Array.isArray(nodes) && {
      nodes: nodes.map((node) => (isMapping(node) ? flattenParameters(node) : node)),
    }),
  };
}
