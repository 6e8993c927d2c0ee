import * as v from "valibot";
import { parse } from "yaml";
import { type Faults, isMapping, type RawMapping, suggest } from "./faults.ts";
import type { Key, Keys } from "./key.ts";

type Value<K> = K extends { readonly schema: infer Schema extends v.GenericSchema } ? v.InferOutput<Schema> : never;
type Inner<K> = K extends { readonly keys: infer Inner extends Keys } ? Inner : never;

type AlwaysSet = { readonly default: unknown } | { readonly required: true };
type HasSchema = { readonly schema: v.GenericSchema };
/** The parsed values of a mapping's keys, without nested mappings. */
export type Values<K extends Keys> = {
  readonly [N in keyof K as K[N] extends HasSchema & AlwaysSet ? N : never]: Value<K[N]>;
} & { readonly [N in keyof K as K[N] extends HasSchema ? (K[N] extends AlwaysSet ? never : N) : never]?: Value<K[N]> };

/** Stand-ins for a required value that is missing or invalid, by valibot's type name. */
const placeholders: Readonly<Record<string, unknown>> = { string: "", number: 0 };

/** A typed reader for one mapping in a stack file. Invalid values are collected in `faults`, not thrown. */
export class Section<K extends Keys = Keys> {
  readonly faults: Faults;
  readonly path: string;
  readonly #keys: K;
  readonly #values: RawMapping;

  /** Reports unknown keys as faults. A `value` that is absent or not a mapping is read as an empty mapping. */
  constructor(faults: Faults, value: unknown, keys: K, path: string) {
    this.faults = faults;
    this.path = path;
    this.#keys = keys;
    const mapping = isMapping(value) ? value : parseStringified(value);
    this.#values = isMapping(mapping) ? mapping : {};
    const known = Object.keys(keys);
    const allowed = known.join(", ");
    if (value !== undefined && !isMapping(mapping)) {
      faults.add({ path, value, problem: "is not a mapping", allowed: `a mapping with the keys ${allowed}` });
    }
    for (const key of Object.keys(this.#values)) {
      if (known.includes(key)) continue;
      if (/^\d+$/.test(key) && this.#values[key] === null) {
        this.refuse(key, "was split from a number by a decimal comma", "a decimal point in numbers: 1.5");
      } else this.refuse(key, "is an unknown key", allowed, suggest(key, known) ?? "remove it");
    }
  }

  /** The full path of a key: `nodes[0].name` for `name` in the section `nodes[0]`. */
  at(key: string): string {
    return this.path === "" ? key : `${this.path}.${key}`;
  }

  /** A key's raw value. Undefined if it is absent. */
  get(key: string): unknown {
    return this.#values[key];
  }

  /** Records a fault in a key's value. */
  refuse(key: string, problem: string, allowed: string, remedy?: string): void {
    this.faults.add({ path: this.at(key), value: this.get(key), problem, allowed, remedy });
  }

  /** Reads a key. Returns the key's default if the value is absent or invalid. */
  read<N extends keyof K & string>(
    name: N,
  ): Value<K[N]> | (K[N] extends { readonly default: unknown } ? never : undefined) {
    const { schema, default: fallback }: Key = this.#keys[name]!;
    return this.readOr(name, (fallback === undefined ? undefined : v.parse(schema!, fallback)) as never);
  }

  /** Like `read`, for a key whose default or schema depends on other keys. */
  readOr<N extends keyof K & string>(name: N, fallback: Value<K[N]>, schema?: v.GenericSchema): Value<K[N]> {
    return this.get(name) === undefined ? fallback : this.required(name, fallback, schema);
  }

  /** Reads a key that must be present. After a fault it returns `fallback`, so that validation can continue. */
  required<N extends keyof K & string>(
    name: N,
    fallback: Value<K[N]>,
    schema: v.GenericSchema = (this.#keys[name] as Key).schema!,
  ): Value<K[N]> {
    const [given, unstringified] = [this.get(name), parseStringified(this.get(name))];
    const result = v.safeParse(schema, given, { abortPipeEarly: true });
    if (result.success) return result.output as Value<K[N]>;
    const retried = v.safeParse(schema, unstringified);
    if (unstringified !== undefined && retried.success) return retried.output as Value<K[N]>;
    const problem = given === undefined ? "is missing" : result.issues[0].message;
    this.refuse(name, problem, v.getDescription(schema) ?? "another value");
    return fallback;
  }

  /**
   * Reads all keys that have a schema, with defaults. A required key that is missing or invalid gets a placeholder,
   * which is never used because the fault fails the validation.
   */
  values(): Values<K> {
    const entries = Object.entries(this.#keys).flatMap(([name, { schema, required }]) => {
      if (schema === undefined) return [];
      const value = required ? this.required(name, placeholders[schema.type] as never) : this.read(name);
      return value === undefined ? [] : [[name, value]];
    });
    return Object.fromEntries(entries);
  }

  /** The reader for a nested mapping. */
  section<N extends keyof K & string>(name: N): Section<Inner<K[N]>> {
    return new Section(this.faults, this.get(name), this.#keys[name]!.keys as Inner<K[N]>, this.at(name));
  }

  /** The readers for a list of mappings. A missing or empty list is a fault. */
  sections<N extends keyof K & string>(name: N, allowed: string): readonly Section<Inner<K[N]>>[] {
    const value = parseStringified(this.get(name)) ?? this.get(name);
    const keys = this.#keys[name]!.keys as Inner<K[N]>;
    if (Array.isArray(value) && value.length > 0) {
      return value.map((entry, index) => new Section(this.faults, entry ?? "", keys, `${this.at(name)}[${index}]`));
    }
    const problem = value === undefined ? "is missing" : Array.isArray(value) ? "is empty" : "is not a list";
    this.refuse(name, problem, allowed);
    return [];
  }
}

/** Records a fault for each list entry whose `name` repeats an earlier one. */
export function refuseDuplicateNames(sections: readonly Pick<Section, "get" | "refuse">[]): void {
  const names = sections.map((section) => section.get("name"));
  for (const [index, section] of sections.entries()) {
    if (names.indexOf(names[index]) < index) section.refuse("name", "is declared twice", "each name once");
  }
}

/** Parses a number, boolean, list or mapping that `pulumi config set` has stored as text. Undefined otherwise. */
function parseStringified(value: unknown): unknown {
  if (typeof value !== "string" || !/^\s*[\d.{[tf+-]/.test(value)) return undefined;
  try {
    const parsed: unknown = parse(value, { logLevel: "error" });
    return typeof parsed === "string" || parsed === null ? undefined : parsed;
  } catch {
    return undefined; // plain text that only looks like YAML
  }
}
