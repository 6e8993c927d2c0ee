import type { ClusterSpec } from "../../model/clusterSpec.ts";

/** A PgBouncer of which each host runs one. PgBouncer listens on a single port, so the standbys have their own. */
export interface Pooler {
  /** The role of its containers, and the folder of its config files. */
  readonly name: "pool" | "pool-ro";
  readonly routesTo: "primary" | "standby";
  /** The stack key that sets `port`. */
  readonly key: string;
  readonly port: number;
  /** The prefix of its outputs. */
  readonly output: string;
}

export function poolersOf({ pooling }: Pick<ClusterSpec, "pooling">): readonly Pooler[] {
  if (!pooling) return [];
  const { port, readOnlyPort } = pooling;
  const primary: Pooler = { name: "pool", routesTo: "primary", key: "pooling.port", port, output: "pooled" };
  if (!readOnlyPort) return [primary];
  return [
    primary,
    { name: "pool-ro", routesTo: "standby", key: "pooling.readOnlyPort", port: readOnlyPort, output: "pooledReadOnly" },
  ];
}
