import {
  canonicalText,
  isObject,
  mapValues,
  type PropertyMap,
  type PropertyValue,
  revealSecrets,
  Secret,
  unknown,
} from "./protocol.ts";
import { fillDefaults, normalise, type Property, type PropertyType, type ResourceSchema } from "./schema.ts";

/** A single change, e.g. at `environment.B`. */
export interface PropertyChange {
  /** The property's path in Pulumi's notation. */
  path: string;
  kind: "add" | "delete" | "update";
  replaces: boolean;
}

/**
 * What would change if a resource in `state` (its outputs) were given `inputs`. Neither contains secret marks.
 *
 * Like the official providers, it compares with the state rather than with the previous inputs, so drift found by a
 * refresh counts as a change.
 */
export function diffState(schema: ResourceSchema, state: PropertyMap, inputs: PropertyMap): PropertyChange[] {
  return Object.entries(schema.inputs).flatMap(([name, property]) => {
    const given = inputs[name] ?? property.default;
    if (given === undefined && property.computed) return [];
    const before = normalise(property.type, state[name]);
    const after = normalise(property.type, given);
    if (property.suppressDiff?.(before, after)) return [];
    const replaces = property.forceNew === true;
    return diffValue(name, property.type, before, after).map((change) => ({ ...change, replaces }));
  });
}

/** Maps and objects are compared by entry; within other changed values, the engine finds the differences itself. */
function diffValue(
  path: string,
  type: PropertyType,
  before: PropertyValue,
  after: PropertyValue,
): Omit<PropertyChange, "replaces">[] {
  if (canonicalText(before) === canonicalText(after)) return [];
  if (isEmpty(before)) return [{ path, kind: "add" }];
  if (isEmpty(after)) return [{ path, kind: "delete" }];
  if (!isObject(before) || !isObject(after) || type.kind === "json") return [{ path, kind: "update" }];
  return [...new Set([...Object.keys(before), ...Object.keys(after)])].flatMap((name) => {
    // Pulumi quotes names that are not identifiers.
    const at = /^[A-Za-z_$][\w$]*$/.test(name) ? `${path}.${name}` : `${path}[${JSON.stringify(name)}]`;
    const element = type.kind === "object" ? type.fields[name]?.type : type.kind === "map" ? type.element : undefined;
    return diffValue(at, element ?? { kind: "json" }, before[name] ?? null, after[name] ?? null);
  });
}

function isEmpty(value: PropertyValue): boolean {
  if (Array.isArray(value)) return value.length === 0;
  return value === null || value === "" || (isObject(value) && Object.keys(value).length === 0);
}

/**
 * A resource's outputs as far as its inputs determine them: the given value, else the default, else unknown if the
 * provider computes it. With `state`, previously computed values are kept.
 */
export function plannedOutputs(schema: ResourceSchema, inputs: PropertyMap, state?: PropertyMap): PropertyMap {
  const planned = (property: Property, name: string): PropertyValue => {
    const given = inputs[name] ?? null;
    if (given !== null) return fillDefaults(property.type, given);
    return property.default ?? (property.computed ? (state?.[name] ?? unknown) : null);
  };
  const computed = (property: Property, name: string): PropertyValue =>
    state === undefined || property.volatile ? unknown : (state[name] ?? null);
  return { ...mapValues(schema.inputs, planned), ...mapValues(schema.outputs, computed) };
}

/**
 * The inputs that lead to `state`, for `pulumi refresh`: the recorded ones where they still agree with it, the actual
 * values where they do not.
 */
export function readInputs(schema: ResourceSchema, recorded: PropertyMap, state: PropertyMap): PropertyMap {
  const changes = diffState(schema, state, revealSecrets(recorded));
  const inputs = { ...recorded };
  for (const name of new Set(changes.map(topLevelName))) {
    const { type, default: defaultValue } = schema.inputs[name] as Property;
    const actual = state[name] ?? null;
    if (canonicalText(normalise(type, actual)) === canonicalText(normalise(type, defaultValue))) delete inputs[name];
    else inputs[name] = actual;
  }
  return inputs;
}

export const topLevelName = ({ path }: PropertyChange): string => path.split(/[.[]/)[0] as string;

/**
 * Marks as secret what the schema declares secret and what comes from a secret input. In a map or an object only the
 * secret entries are hidden; a list with a secret member becomes secret as a whole, because its order may have changed.
 */
export function markSecrets(schema: ResourceSchema, outputs: PropertyMap, inputs: PropertyMap): PropertyMap {
  return mapValues(outputs, (value, name) => {
    const secret = (schema.inputs[name] ?? schema.outputs[name])?.secret === true && value !== null;
    return secret ? new Secret(value) : copySecretMarks(value, inputs[name]);
  });
}

function copySecretMarks(value: PropertyValue, input: PropertyValue | undefined): PropertyValue {
  if (input === undefined || value === null || !containsSecret(input)) return value;
  if (!isObject(input) || !isObject(value)) return new Secret(value);
  return mapValues(value, (item, name) => copySecretMarks(item, input[name]));
}

function containsSecret(value: PropertyValue): boolean {
  if (value instanceof Secret) return true;
  return typeof value === "object" && value !== null && Object.values(value).some(containsSecret);
}
