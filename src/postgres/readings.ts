import type pg from "pg";
import { type Container, ContainerNotRunning, HostUnreachable } from "../docker/container.ts";
import { until } from "../util/until.ts";
import { Unreadable } from "../util/userError.ts";
import { type Connections, ServerUnavailable, withConnection } from "./connections.ts";
import type { Patroni } from "./patroni.ts";

// Readings on which a refusal depends. Unlike `useIfUp` and `queryPrimary`, they do not take a server that fails to
// answer for one that has nothing to report.

/** The SQLSTATE of a server that is starting, stopping or recovering from a crash. */
const cannotConnectNow = "57P03";

/** Whether an error shows that a server has no clients. One that is full, slow or unreachable may have some. */
export function isServerDown(error: unknown): boolean {
  if (error instanceof ContainerNotRunning) return !(error instanceof HostUnreachable);
  if (!(error instanceof ServerUnavailable)) return false;
  const { code } = (error.cause ?? {}) as { code?: string };
  return code === cannotConnectNow || error.message.endsWith("the server is not running");
}

/** For `catch`: turns such an error into undefined, and rethrows other errors. */
export function ignoreServerDown(error: unknown): undefined {
  if (!isServerDown(error)) throw error;
}

/** Asks the server itself, for when Patroni does not say. False if it is down; throws if it fails to answer. */
export async function runsAsPrimary(container: Container): Promise<boolean> {
  const query = (client: pg.Client) => client.query("select where not pg_is_in_recovery()");
  return (await withConnection(container, query).catch(ignoreServerDown))?.rowCount === 1;
}

/** Long enough for an election among nodes that `up` has just started. */
const electionMs = 30_000;

/** Waits for a primary that accepts connections, and returns its container. Throws Unreadable with `remedy`. */
export function requirePrimary(patroni: Patroni, connections: Connections, remedy: string): Promise<Container> {
  const find = async () => {
    const leader = await patroni.leader();
    const container = leader && patroni.container(leader.name);
    return container && connections.useIfUp(container, async () => container);
  };
  const onTimeout = () => new Unreadable(`${patroni.scope.name} has no primary that accepts connections`, remedy);
  return until(find, { timeout: electionMs, interval: 250, onTimeout });
}
