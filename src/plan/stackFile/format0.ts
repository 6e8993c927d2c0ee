import type { NodeSpec } from "../../model/clusterSpec.ts";
import { isMapping, type RawMapping } from "../../model/keys/faults.ts";
import { commandName } from "../../util/commandLine.ts";

/**
 * Format 0 is the format of clusters created by commit e68f6ca or earlier, which did not use Patroni. This file reads
 * their stack files; src/compat migrates the clusters themselves.
 *
 * | what | format 0 | current format |
 * |---|---|---|
 * | stack file | `primary`, a port for each node, five more keys | see `migrateFormat0Keys` |
 * | Pulumi's state | most resources within components of their own | see `migrateState` |
 * | a node's data | volume STACK-NODE-data, below `data` | the same |
 * | a node's files | volume STACK-NODE-config | STACK-config, for all nodes |
 * | client passwords and the CA | in Pulumi's state | the same |
 * | roles | `replicator` and `rewind` with passwords, `monitor` | the first two by certificate; also `backup` |
 */

/** Keys that no longer have an effect, with the reason. */
const obsoleteKeys: Readonly<Record<string, string>> = {
  failover: "failover is always automatic",
  restartPolicy: "a rolling restart begins with the standbys, and keeps the primary's restart as short as possible",
  postgresVersion: "the version is 17, unless the key `postgres` sets another",
  initialCopy: "a large publisher is copied by a base backup, others table by table",
};

/** Translates the keys of format 0 into current ones. Returns the new config, and a note for each obsolete key. */
export function migrateFormat0Keys(given: RawMapping): { config: RawMapping; notes: readonly string[] } {
  const config: Record<string, unknown> = { ...given };
  const notes: string[] = [];
  for (const [key, reason] of Object.entries(obsoleteKeys)) {
    if (config[key] !== undefined) notes.push(`\`${key}\` is obsolete and can be removed: ${reason}`);
    delete config[key];
  }
  if (isMapping(config.synchronous) && "method" in config.synchronous) {
    const { method: _, ...synchronous } = config.synchronous;
    config.synchronous = synchronous;
    notes.push("`synchronous.method` is obsolete and can be removed: commits wait for the fastest standbys");
  }
  const { primary } = config;
  delete config.primary;
  if (primary !== undefined && config.mode === "logical") {
    config.publisher ??= primary;
    notes.push("`primary` has been renamed to `publisher`");
  } else if (primary !== undefined) {
    notes.push(
      `\`primary\` is obsolete and can be removed: the cluster elects its primary, and \`${commandName("switchover")}\` moves it`,
    );
  }
  if (primary !== undefined || config.mode !== "logical") notes.push(...migratePorts(config, primary));
  return { config, notes };
}

/**
 * In format 0, clients connected to a port of each node. Changes `config` so that two of those ports become the
 * cluster's `port` and `readOnlyPort`, and returns a note about it.
 */
function migratePorts(config: Record<string, unknown>, primary: unknown): readonly string[] {
  const nodes = Array.isArray(config.nodes) ? config.nodes : [];
  const isPrimary = (node: unknown) => isMapping(node) && node.name === (primary ?? nodes[0]?.name);
  const portsOf = (subset: readonly unknown[]) =>
    subset.flatMap((node) => (isMapping(node) && node.port !== undefined ? [node.port] : []));
  const [port] = portsOf(nodes.filter(isPrimary));
  const others = portsOf(nodes.filter((node) => !isPrimary(node)));
  const logical = config.mode === "logical";
  if (port === undefined && (logical || others.length === 0)) return [];
  config.port ??= port;
  // Subscribers keep their own ports, so in mode logical `readOnlyPort` must be a new one.
  config.readOnlyPort ??= logical ? Math.max(...[port, ...others].map(Number)) + 1 : others[0];
  config.nodes = nodes.map((node) => {
    if (!isMapping(node) || (logical && !isPrimary(node))) return node;
    const { port: _, ...rest } = node;
    return rest;
  });
  const assignments = ["port", "readOnlyPort"].flatMap((key) =>
    config[key] === undefined ? [] : `\`${key}: ${config[key]}\``,
  );
  return [`\`port\` of ${logical ? "the publisher" : "each node"} is now ${assignments.join(" and ")} of the cluster`];
}

/** Reconstructs a stack file from the plan that format 0 passed to its last hook. That plan has no parameters. */
export function readFormat0Plan(text: string) {
  const { stack, mode, database, restart, primary, synchronous, nodes } = JSON.parse(text);
  const size = (bytes: number) => `${bytes / 2 ** 20}MB`;
  const config = {
    ...{ mode, database, restart, primary, synchronous, publishAddress: nodes[0].publishAddress },
    nodes: nodes.map(({ name, port, resources: { memory, shmSize, cpus } }: Format0Node) => ({
      ...{ name, port },
      resources: { memory: size(memory), shmSize: size(shmSize), ...(cpus !== undefined && { cpus }) },
    })),
  };
  return { stack, config, secure: [] };
}

type Format0Node = Pick<NodeSpec, "name" | "port" | "resources">;
