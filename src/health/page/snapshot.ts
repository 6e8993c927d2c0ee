import { containerOf } from "../../docker/clusterContainers.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { type Evidence, noAnswer, writableNodes } from "../../observe/evidence.ts";
import { fetchInContainer } from "../../observe/metrics.ts";
import type { Connections } from "../../postgres/connections.ts";
import { byName } from "../gather.ts";
import { readStatusWithEvidence, type Status } from "../status.ts";
import type { History, HistorySample } from "./history.ts";
import { type Link, type LogicalSlot, type LogicalSlots, linksOf } from "./links.ts";

/** What the status page shows. Plain data. */
export interface Snapshot extends Pick<Evidence, "plan" | "at" | "backups"> {
  readonly status: Status;
  readonly links: readonly Link[];
  readonly history: History;
}

export async function readSnapshot(plan: ClusterPlan, connections: Connections): Promise<Snapshot> {
  const [{ status, evidence }, history] = await Promise.all([
    readStatusWithEvidence(plan, connections),
    byName(plan.nodes, (name) => readHistory(plan, name)),
  ]);
  const links = linksOf(evidence, status.members, await readLogicalSlots(evidence, connections));
  return { plan: evidence.plan, at: evidence.at, backups: evidence.backups, status, links, history };
}

/** Empty for a node that does not respond, which the status reports. */
async function readHistory(plan: ClusterPlan, node: string): Promise<HistorySample[]> {
  const text = await fetchInContainer(plan, node, "8008/hour").catch(noAnswer);
  // A Patroni without this endpoint answers with an object.
  return typeof text === "string" && text.startsWith("[") ? JSON.parse(text) : [];
}

const slotsQuery = {
  text: `select slot_name as name, active, (pg_current_wal_lsn() - confirmed_flush_lsn)::float8 as "lagBytes"
           from pg_replication_slots where slot_type = 'logical'`,
  query_timeout: 5_000,
};

function readLogicalSlots(evidence: Evidence, connections: Connections): Promise<LogicalSlots> {
  const { plan } = evidence;
  const sources = [plan.logical?.publisher, ...plan.scopes.map(({ replicatesFrom }) => replicatesFrom)];
  const primaries = plan.scopes
    .filter(({ name }) => sources.includes(name))
    .flatMap((scope) => writableNodes(evidence, scope).map((name) => ({ name })));
  return byName(primaries, async (name) => {
    const result = await connections
      .use(containerOf(plan, name), (client) => client.query<LogicalSlot>({ ...slotsQuery }))
      .catch(noAnswer);
    return "noAnswer" in result ? undefined : result.rows;
  });
}
