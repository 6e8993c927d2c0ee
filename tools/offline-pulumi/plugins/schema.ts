import { isObject, mapValues, type PropertyMap, type PropertyValue, Secret, unknown } from "./protocol.ts";

/** The type of a property's value. `json` is any value, compared as is; a `set` is a list whose order is irrelevant. */
export type PropertyType =
  | { kind: "string" | "integer" | "boolean" | "json" }
  | { kind: "list" | "set" | "map"; element: PropertyType }
  | { kind: "object"; fields: Fields };

/** What the official provider's schema specifies for a property. */
export interface PropertyRules {
  /** The check fails without it. */
  required?: true;
  /** The value if the program gives none. */
  default?: PropertyValue;
  /** The provider computes the value if the program gives none; omitting it is then not a change. */
  computed?: true;
  /** A change replaces the resource. */
  forceNew?: true;
  /** Whether the provider ignores the difference between two normalised values. */
  suppressDiff?: (before: PropertyValue, after: PropertyValue) => boolean;
  /** The output is always a secret. */
  secret?: true;
  /** For outputs: every update changes the value, so a preview cannot know it. */
  volatile?: true;
  /** Why a value is rejected, or undefined if it is valid. */
  refuse?: (value: PropertyValue) => string | undefined;
}

export type Property = PropertyRules & { type: PropertyType };
export type Fields = { [name: string]: Property };

/** The inputs and outputs of a resource type. */
export interface ResourceSchema {
  /** The type token, e.g. `docker:index/network:Network`. */
  token: string;
  inputs: Fields;
  /** Properties that only the provider sets. Every input is also an output. */
  outputs: Fields;
  /** A replacement deletes the old resource first: always, or if both have the same name. */
  deleteBeforeReplace?: "always" | "sameName";
  /** `__meta` in the official provider's state, so that it can take over the state. */
  meta?: { [name: string]: PropertyValue };
  /** The official provider reports only which properties change; the engine then shows planned outputs, not a diff. */
  coarseDiff?: true;
  /** The official provider also records the id among the outputs. */
  idInOutputs?: true;
}

const scalar =
  (kind: "string" | "integer" | "boolean" | "json") =>
  (rules: PropertyRules = {}): Property => ({ ...rules, type: { kind } });
const collection =
  (kind: "list" | "set" | "map") =>
  (element: Property, rules: PropertyRules = {}): Property => ({ ...rules, type: { kind, element: element.type } });

export const string = scalar("string");
export const integer = scalar("integer");
export const boolean = scalar("boolean");
export const json = scalar("json");
export const list = collection("list");
export const set = collection("set");
export const map = collection("map");
export const object = (fields: Fields, rules: PropertyRules = {}): Property => ({
  ...rules,
  type: { kind: "object", fields },
});

/** For `refuse`: the only values allowed. */
export const oneOf = (allowed: readonly string[]) => (value: PropertyValue) =>
  allowed.includes(value as string)
    ? undefined
    : `is ${JSON.stringify(value)}, allowed are ${allowed.map((item) => JSON.stringify(item)).join(", ")}`;

/**
 * A property's value in canonical form, for comparisons: defaults applied, sets sorted, and absent values replaced by
 * the type's zero value (Terraform, on which the official providers are built, does not distinguish the two).
 */
export function normalise(type: PropertyType, value: PropertyValue | undefined): PropertyValue {
  if (value === unknown) return value;
  switch (type.kind) {
    case "string":
      return value ?? "";
    case "integer":
      return value ?? 0;
    case "boolean":
      return value ?? false;
    case "json":
      return value ?? null;
    case "list":
      return asList(value).map((item) => normalise(type.element, item));
    case "set": {
      const text = (item: PropertyValue) => (typeof item === "string" ? item : JSON.stringify(item));
      const items = asList(value).map((item) => normalise(type.element, item));
      return items.sort((left, right) => (text(left) < text(right) ? -1 : text(left) > text(right) ? 1 : 0));
    }
    case "map":
      return mapValues((value ?? {}) as PropertyMap, (item) => normalise(type.element, item));
    case "object": {
      if (!isObject(value)) return null;
      return mapValues(type.fields, (field, name) => normalise(field.type, value[name] ?? field.default));
    }
  }
}

/** The value with defaults applied to the fields of its objects, otherwise unchanged. */
export function fillDefaults(type: PropertyType, value: PropertyValue): PropertyValue {
  if (type.kind === "list" || type.kind === "set") return asList(value).map((item) => fillDefaults(type.element, item));
  if (type.kind !== "object" || !isObject(value)) return value;
  const filled: PropertyMap = {};
  for (const [name, field] of Object.entries(type.fields)) {
    const given = value[name] ?? field.default;
    if (given !== undefined && given !== null) filled[name] = fillDefaults(field.type, given);
  }
  return filled;
}

const asList = (value: PropertyValue | undefined): PropertyValue[] => (Array.isArray(value) ? value : []);

/**
 * All faults in a resource's inputs, one sentence each: unknown properties, wrong types, missing or disallowed values.
 * The engine prefixes the resource's type and name.
 */
export function checkInputs(fields: Fields, given: PropertyMap, path = ""): string[] {
  const unsupported = Object.keys(given).filter((name) => !name.startsWith("__") && fields[name] === undefined);
  return [
    ...unsupported.map(
      (name) =>
        `property ${JSON.stringify(path + name)} is not supported by the stand-ins for Pulumi's plugins ` +
        `(supported here: ${Object.keys(fields).join(", ")}); it needs the official plugins`,
    ),
    ...Object.entries(fields).flatMap(([name, field]) => checkProperty(field, given[name] ?? null, path + name)),
  ];
}

function checkProperty(field: Property, given: PropertyValue, path: string): string[] {
  if (given === null) return field.required ? [`property ${JSON.stringify(path)} is required`] : [];
  const faults = checkValue(field.type, given, path);
  const value = given instanceof Secret ? given.value : given;
  const refusal = faults.length === 0 && value !== unknown ? field.refuse?.(value) : undefined;
  return refusal === undefined ? faults : [`property ${JSON.stringify(path)} ${refusal}`];
}

function checkValue(type: PropertyType, value: PropertyValue, path: string): string[] {
  if (value === unknown || value === null || type.kind === "json") return [];
  if (value instanceof Secret) return checkValue(type, value.value, path);
  // Names only the type: the value may be a secret.
  const actual = Array.isArray(value) ? "a list" : typeof value === "object" ? "an object" : `a ${typeof value}`;
  const wrong = (wanted: string) => [`property ${JSON.stringify(path)} must be ${wanted}, not ${actual}`];
  switch (type.kind) {
    case "string":
      return typeof value === "string" ? [] : wrong("a string");
    case "boolean":
      return typeof value === "boolean" ? [] : wrong("true or false");
    case "integer":
      return Number.isInteger(value) ? [] : wrong("a whole number");
    case "list":
    case "set":
      if (!Array.isArray(value)) return wrong("a list");
      return value.flatMap((item, index) => checkValue(type.element, item, `${path}[${index}]`));
    case "map":
      if (!isObject(value)) return wrong("a map");
      return Object.entries(value).flatMap(([name, item]) => checkValue(type.element, item, `${path}.${name}`));
    case "object":
      return isObject(value) ? checkInputs(type.fields, value, `${path}.`) : wrong("an object");
  }
}
