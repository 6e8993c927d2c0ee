import { type Container, ignoreNotRunning } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import { psqlSession } from "../../postgres/connections.ts";

/**
 * Changes no row (as `EMPTY_COMMIT` in the image's wal.py). No server-side timeout covers the wait for synchronous
 * standbys, but psql cancels it on SIGINT.
 */
const script = `${psqlSession}
timeout -s INT -k 2 3 psql -XAtc "select pg_logical_emit_message(true, 'postgres-cluster', '')"`;

/** Whether a node acknowledges a commit within three seconds. */
export async function acknowledgesCommit(node: Container): Promise<boolean> {
  return (await Shell.in(node).run(script).catch(ignoreNotRunning))?.exitCode === 0;
}
