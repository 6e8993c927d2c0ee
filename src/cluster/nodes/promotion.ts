import type { Server } from "../../observe/server.ts";
import { formatBytes } from "../../util/units.ts";

/** Describes a node that holds the leader key while its server is still in recovery. The text goes after the node's name. */
export function describePendingPromotion({ replay }: Pick<Server, "replay">): string {
  const left = replay?.bytes ? `: ${formatBytes(replay.bytes)} of WAL are left to replay` : "";
  const wait = replay?.waitEvent ? ` (wait event of the startup process: ${replay.waitEvent})` : "";
  return `was elected primary but has not been promoted yet${left}${wait}`;
}
