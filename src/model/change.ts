import { isDeepStrictEqual } from "node:util";
import type { ClusterPlan } from "./clusterPlan.ts";
import type { ClusterSpec } from "./clusterSpec.ts";

/** A declared stack: its validated spec, and the plan derived from it. */
export interface Declared {
  readonly spec: ClusterSpec;
  readonly plan: ClusterPlan;
  /** The Docker arguments of each container, by name. Only set when two revisions of the code are compared. */
  readonly containers?: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
  /** Mode logical: the hash of each schema file, by path. */
  readonly schema?: Readonly<Record<string, string>>;
}

/**
 * The kinds of impact that a change has on a running cluster, most disruptive first. The keys appear in `--json` and
 * must stay stable; the texts are the headings in a preview.
 */
export const costs = {
  refused: "`up` refuses this",
  rename: "`up` refuses this while the old database still exists under its old name",
  loss: "data loss, because the container of the current primary is stopped; `up` asks for confirmation",
  network: "the network and every container in it are replaced: about 30 s of downtime",
  proxy: "the proxy is replaced: all connections are closed, and clients must reconnect",
  pool: "the pool is replaced: all pooled connections are closed, and their clients must reconnect",
  replace: "rolling update of the containers; writes pause for about 2 s when the primary is replaced",
  restartTwice: "two rolling restarts (one limit raised, another lowered); writes pause while the primary restarts",
  primaryFirst: "rolling restart, the primary first and then the standbys; writes pause while the primary restarts",
  restart: "rolling restart, the standbys first and then the primary; writes pause while the primary restarts",
  clone: "each new node is cloned from a base backup; no downtime",
  copy: "tables are copied to subscribers; no downtime",
  migration: "schema migration in one transaction, which waits for locks for up to 0.5 s at a time",
  remove: "the container is removed and its data volume is kept; if the node is the primary, a switchover comes first",
  create: "a new cluster",
  service: "a container without clients is replaced or removed; no downtime",
  inPlace: "changed in place; no downtime",
  reload: "reload; no downtime",
} as const;
export type Cost = keyof typeof costs;

/** One entry of a preview: something that `up` would change, and its impact. */
export interface Change {
  readonly cost: Cost;
  /** The affected nodes, in declared order. Empty if the change affects all nodes. */
  readonly nodes: readonly string[];
  /** What changes: `work_mem = 8MB (was 4MB)`. */
  readonly text: string;
  /** A warning that a reviewer must not miss. */
  readonly danger?: string;
  /** Set if existing clients lose access. The headline of a preview then says so. */
  readonly shutsOut?: true;
  /** Set if the cause is not an edit of the stack file, but a different version of the code or the image. */
  readonly byCode?: true;
}

/** Marks changes as ones after which existing clients lose access. */
export const markAccessLoss = (changes: readonly Change[]): readonly Change[] =>
  changes.map((each) => ({ ...each, shutsOut: true }));

/** Collects the changes of each named node, and merges identical ones into a single change for several nodes. */
export function mergeAcrossNodes(names: readonly string[], changesOf: (name: string) => readonly Change[]): Change[] {
  const merged = Map.groupBy(names.flatMap(changesOf), ({ cost, text }) => `${cost} ${text}`);
  return [...merged.values()].map((group) => {
    return { ...group[0]!, nodes: group.length === names.length ? [] : group.flatMap(({ nodes }) => nodes) };
  });
}

/** Describes a changed value as `["port = 5442 (was 5440)"]`. Empty if the values are equal. */
export function difference(name: string, before: unknown, after: unknown): string[] {
  if (isDeepStrictEqual(before, after)) return [];
  const format = (value: unknown) => String(value ?? "") || "none";
  return [`${name} = ${format(after)} (was ${format(before)})`];
}

/** Joins `texts` into one change. Returns a list for spreading, which is empty if there are no texts. */
export function change(
  cost: Cost,
  texts: readonly string[],
  nodes: readonly string[] = [],
  danger?: string | false,
): Change[] {
  return texts.length === 0 ? [] : [{ cost, nodes, text: texts.join(", "), ...(danger && { danger }) }];
}

/** Everything that an edit changes in one stack. */
export interface Changes {
  /** Sorted by `costs`, most disruptive first. */
  readonly list: readonly Change[];
  /** Which failures an acknowledged commit survives, and who can connect. */
  readonly durability: BeforeAndAfter;
  readonly access: BeforeAndAfter;
}

/** A description of the cluster before and after an edit. A side is undefined if the stack is not declared there. */
export interface BeforeAndAfter {
  readonly before?: string;
  readonly after?: string;
}

const restartingCosts: readonly Cost[] = ["network", "replace", "restartTwice", "primaryFirst", "restart"];

export const restartsNode = ({ list }: Changes, node: string): boolean =>
  list.some(({ cost, nodes }) => restartingCosts.includes(cost) && (nodes.length === 0 || nodes.includes(node)));

export function sortByCost(list: readonly Change[]): readonly Change[] {
  const order = Object.keys(costs);
  return list.toSorted((a, b) => order.indexOf(a.cost) - order.indexOf(b.cost));
}

/** Adds changes, and keeps the list sorted. */
export const withAddedChanges = (changes: Changes, added: readonly Change[]): Changes => ({
  ...changes,
  list: sortByCost([...changes.list, ...added]),
});
