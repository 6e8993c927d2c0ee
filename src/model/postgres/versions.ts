import postgres17 from "./17.json" with { type: "json" };
import postgres18 from "./18.json" with { type: "json" };
import postgres19 from "./19.json" with { type: "json" };

/** A row of PostgreSQL's `pg_settings` that can be set. Limits are in `unit`. */
export interface Parameter {
  /** PostgreSQL's own spelling; names are compared case-insensitively. */
  readonly name: string;
  readonly vartype: "bool" | "string" | "enum" | "integer" | "real";
  /** When a change takes effect: `postmaster` at a restart, all others at a reload. */
  readonly context: "postmaster" | "sighup" | "superuser-backend" | "backend" | "superuser" | "user";
  /** The built-in default (`boot_val`). */
  readonly boot: string;
  readonly unit?: Unit;
  readonly min?: string;
  readonly max?: string;
  readonly enumvals?: readonly string[];
}

/** PostgreSQL's units; `8kB` is a block. Case matters. */
export type Unit = "B" | "kB" | "8kB" | "MB" | "ms" | "s" | "min";

/** Facts about one major version, which tests/e2e/upgrade/versions.test.ts reads from the image and records. */
interface Catalogue {
  /** False if the facts were read from a beta or a release candidate. */
  readonly released: boolean;
  /** The extensions that are part of every image. */
  readonly extensions: readonly string[];
  readonly parameters: readonly Parameter[];
}

/** By major version. To support a new version, add its JSON file and a line here. */
const catalogues: Readonly<Record<number, Catalogue>> = {
  17: postgres17 as Catalogue,
  18: postgres18 as Catalogue,
  19: postgres19 as Catalogue,
};

/** The supported major versions. */
export const versions = Object.keys(catalogues).map(Number);

/** The newest version whose catalogue comes from a final release. */
export const newestReleasedVersion = Math.max(...versions.filter((each) => catalogues[each]!.released));

/** The version of a stack file without the key `postgres`. It must not change: older stack files rely on it. */
export const defaultVersion = 17;

type Versioned = { readonly postgres?: number };

export const versionOf = ({ postgres = defaultVersion }: Versioned): number => postgres;

/** A node's major version, which differs from the cluster's only during a major upgrade. */
export const versionOfNode = (cluster: Versioned, { postgres = versionOf(cluster) }: Versioned): number => postgres;

/** A spec. A plan, which has `scopes`, gives a version to nodes that have the cluster's too. */
type DeclaredNodes = { readonly nodes: readonly Versioned[]; readonly scopes?: never };

/** During a major upgrade, the one version that nodes have besides the cluster's. Otherwise undefined. */
export const otherVersionOf = ({ nodes }: DeclaredNodes): number | undefined =>
  nodes.find(({ postgres }) => postgres !== undefined)?.postgres;

/** Whether an extension is part of every image of this PostgreSQL version. */
export const isBundled = (spec: Versioned, extension: string): boolean =>
  catalogues[versionOf(spec)]!.extensions.includes(extension);

export const knownParameters = (spec: Versioned): readonly Parameter[] => catalogues[versionOf(spec)]!.parameters;

const byName = Object.fromEntries(
  Object.entries(catalogues).map(([version, catalogue]) => [
    version,
    new Map(catalogue.parameters.map((each) => [each.name.toLowerCase(), each])),
  ]),
);

/** Looks up a built-in parameter, ignoring case. Undefined for any other name, such as an extension's parameter. */
export const findParameter = (spec: Versioned, name: string): Parameter | undefined =>
  byName[versionOf(spec)]!.get(name.toLowerCase());
