import { type Container, hasStatusCode, ignoreNotRunning } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import { psqlSession } from "../../postgres/connections.ts";
import { takeOwnership } from "./dataFolder.ts";
import { type DataVolumeState, describeDataVolume, locateData, openData, readDataVolume } from "./dataVolumeState.ts";

/**
 * If a node cannot use its data because of its owner, its mode or a late mount, stops the node and repairs that. The
 * caller starts it. Returns what was found; a node that serves is left alone.
 */
export async function repairDataVolume(
  stack: string,
  node: Container,
  say: (line: string) => void,
): Promise<DataVolumeState | undefined> {
  if (await isPrimaryOrReceiving(node)) return undefined;
  const found = await readDataVolume(stack, node);
  const location = (found?.state === "denied" || found?.state === "remounted") && (await locateData(node));
  if (!location) return found;
  say(`${node.name}: ${describeDataVolume(found)}: repairing that.`);
  await node.handle.stop().catch((error) => {
    if (!hasStatusCode(error, 304)) throw error; // it was stopped already
  });
  await using job = await openData(stack, node, location);
  await job.container.run(["sh", "-ec", takeOwnership, "sh", "/volume"]);
  return found;
}

async function isPrimaryOrReceiving(node: Container): Promise<boolean> {
  const query = "select not pg_is_in_recovery() or exists (select from pg_stat_wal_receiver)";
  const result = Shell.in(node).run(`${psqlSession}; timeout 5 psql -XAtc "$1"`, query);
  return (await result.catch(ignoreNotRunning))?.stdout === "t";
}
