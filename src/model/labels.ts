/** The Docker labels that identify a cluster's containers, volumes and network. */
export const labels = {
  stack: "postgres-cluster.stack",
  /** The `projectId` in Pulumi.yaml, where there is one. */
  project: "postgres-cluster.project",
  node: "postgres-cluster.node",
  /** The published ports of a container that publishes one port twice. */
  ports: "postgres-cluster.ports",
  /** A declared `logging`. The options themselves are not compared, because an Engine adds its own. */
  logging: "postgres-cluster.logging",
  /** On a data volume: the `storage.folder` that has its files. */
  folder: "postgres-cluster.folder",
  /** A temporary container, created by a command and removed when it ends. */
  temporary: "postgres-cluster.throw-away",
  /** On the containers of a masked copy: its name. Its proxy also has `copyDetails`, as JSON. */
  copy: "postgres-cluster.copy",
  copyDetails: "postgres-cluster.copy-details",
  /** On the volume of the masked copies: a random id. */
  copies: "postgres-cluster.copies",
  /** On a volume that is a lease of the cluster lock: the stack, and the holder as JSON. Such a volume has no other label. */
  lock: "postgres-cluster.lock",
  lockHolder: "postgres-cluster.lock-holder",
} as const;
