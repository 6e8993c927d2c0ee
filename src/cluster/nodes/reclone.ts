import { type ClusterPlan, dockerCommand } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { type Evidence, noAnswer, type Primary, primaryOf, scopeOf, serverOf } from "../../observe/evidence.ts";
import { readServerState, type Server } from "../../observe/server.ts";
import { Connections } from "../../postgres/connections.ts";
import { type Patroni, recloneCommand } from "../../postgres/patroni.ts";
import { commandLine } from "../../util/commandLine.ts";
import { formatBytes } from "../../util/units.ts";

// A clone replaces a node's data, which may be the last copy of a commit. Every remedy that advises one gets its text here.

/**
 * Describes the WAL of a standby that is beyond the primary's history. Undefined does not prove that there is none: two
 * servers can have different records at the same position. Not for a standby that streams on the primary's timeline,
 * because the two servers are not read at the same moment.
 */
export function describeExtraWal({ walEnd }: Server, { name, server }: Primary): string | undefined {
  if (walEnd === null) return undefined;
  const { timeline, position } = walEnd;
  const end = timeline === server.timeline ? server.flushed : server.timelineEnds?.[timeline];
  if (end === undefined || end === null)
    return `has WAL of timeline ${timeline}, which is not in the history of ${name}`;
  return position > end
    ? `has ${formatBytes(position - end)} of WAL on timeline ${timeline} that ${name} lacks`
    : undefined;
}

/** The command that copies a node's volume to a new folder in the user's home. */
export const saveDataCommand = (plan: ClusterPlan, node: string): string =>
  `${dockerCommand(plan, "cp", node)}:${paths.dataVolume} ~/${plan.stack}-${node}-$(date +%s)`;

/**
 * What to do about a node whose data may be corrupt, as a clause that ends with a command. `afterwards` is a command to
 * run after the clone. Only streaming on the primary's timeline shows that the primary has all of a standby's commits.
 * Without that, the data is saved first, because the container may run a release whose `reinit` keeps nothing.
 */
export function recloneAdvice(
  evidence: Pick<Evidence, "plan" | "servers" | "patroni">,
  node: string,
  afterwards?: string,
): string {
  const { plan } = evidence;
  const [server, primary] = [serverOf(evidence, node), primaryOf(evidence, scopeOf(plan, node))];
  const save = saveDataCommand(plan, node);
  const keep = (reason: string) =>
    `do not re-clone ${node} yet: ${reason}, so it may have the last copy of some commits. Save its data: ${save}`;
  if (!primary) return keep("no primary responds");
  const reclone = recloneCommand(plan, node) + (afterwards ? ` && ${afterwards}` : "");
  if (primary.name === node)
    return `switch over, and re-clone ${node}: ${commandLine("switchover")} --stack ${plan.stack} && ${reclone}`;
  if (server) {
    if (!server.standby) return keep(`it accepts writes beside ${primary.name}`);
    const isStreaming = primary.server.standbys.some(({ name, state }) => name === node && state === "streaming");
    if (isStreaming && server.timeline === primary.server.timeline) return `re-clone ${node}: ${reclone}`;
    const extra = describeExtraWal(server, primary);
    if (extra) return keep(`it ${extra}`);
    if (server.walEnd?.timeline !== primary.server.timeline)
      return keep(`it has not reached the timeline of ${primary.name}`);
  }
  return `save the data of ${node}, which may have commits that ${primary.name} lacks, and re-clone it: ${save} && ${reclone}`;
}

/** `recloneAdvice` for a caller that has gathered no evidence. */
export async function readRecloneAdvice(plan: ClusterPlan, patroni: Patroni, node: string): Promise<string> {
  await using connections = new Connections();
  const read = (name: string) =>
    connections.use(patroni.container(name), (client) => readServerState(client, plan.database)).catch(noAnswer);
  const entries = await Promise.all(patroni.scope.nodes.map(async (name) => [name, await read(name)]));
  const view = await patroni.view();
  const evidence = { plan, servers: Object.fromEntries(entries), patroni: view ? { [patroni.scope.name]: view } : {} };
  return recloneAdvice(evidence, node);
}
