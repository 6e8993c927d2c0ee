import type * as v from "valibot";
import type { Mode } from "../clusterSpec.ts";

/**
 * The definition of a stack key. It drives validation, and `npm run golden` generates docs/reference/configuration.md,
 * Pulumi.yaml and components/args.ts from it.
 */
export interface Key {
  /** The description in the reference and in editor hints, in full sentences. The allowed values come from `schema`. */
  readonly text?: string;
  /** Validates a single value. The schema's description is shown as the allowed values. */
  readonly schema?: v.GenericSchema;
  /** Instead of `schema`: the keys of a nested mapping or, with `isList`, of each mapping in a list. */
  readonly keys?: Keys;
  readonly isList?: true;
  /** The default, as it would be written in a stack file. */
  readonly default?: unknown;
  /** Describes the default in words, if it is not a fixed value. */
  readonly otherwise?: string;
  readonly required?: true;
  /** The only mode in which the key is allowed. */
  readonly mode?: Mode;
  /** The value must be encrypted, with `pulumi config set --secret`. */
  readonly secret?: true;
  /** Set if a program may pass an output: a valid value that stands for an unknown one. `#` becomes a number. */
  readonly placeholder?: string;
  /** The TypeScript type for components/args.ts, if it can't be derived from `schema`. */
  readonly type?: string;
}

export type Keys = Readonly<Record<string, Key>>;
