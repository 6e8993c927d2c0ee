import { ContainerNotRunning } from "../../src/docker/container.ts";
import { ServerUnavailable } from "../../src/postgres/connections.ts";
import type { TestCluster } from "./cluster.ts";
import { until } from "./until.ts";

/** The stack config of a cluster with one standby. */
export const two = { nodes: [{ name: "pg-1" }, { name: "pg-2" }] };

export const other = (node: string) => (node === "pg-1" ? "pg-2" : "pg-1");

/** Waits until the node reports itself as a standby, so that the proxy would route readers to it. */
export const awaitStandby = (cluster: TestCluster, node: string) =>
  until(
    async () => {
      const response = cluster.shell(node, "exec 3<>/dev/tcp/localhost/8009 && timeout 2 cat <&3");
      return (await response.catch(() => "")) === `standby ${node}` || undefined;
    },
    { timeout: 90_000, onTimeout: () => new Error(`${node} did not become a standby`) },
  );

export const awaitPrimary = (cluster: TestCluster) =>
  until(() => cluster.primary().catch(() => undefined), {
    timeout: 60_000,
    onTimeout: () => new Error("no node became the primary"),
  });

export const soon = (what: string, holds: () => Promise<unknown>) =>
  until(async () => (await holds()) || undefined, {
    timeout: 150_000,
    onTimeout: () => new Error(`timed out waiting until ${what}`),
  });

/**
 * Writes more WAL than the socket to a stalled standby can hold: Linux buffers up to 4 MB for sending, and 32 MB for receiving. It is no
 * commit, which could wait for that standby.
 */
export const fillWalSocket = "select pg_logical_emit_message(false, 'test', repeat('x', 40000000), true)";

/**
 * Whether a query failed because its server or its container is stopping or starting. pg's message depends on the moment at which the
 * session ended.
 */
export const isServerDown = (error: Error) =>
  error instanceof ServerUnavailable ||
  error instanceof ContainerNotRunning ||
  /Connection terminated|terminating connection|has encountered a connection error/.test(error.message);
