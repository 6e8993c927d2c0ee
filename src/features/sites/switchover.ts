import { disconnectStalledStandbys } from "../../cluster/nodes/stalledStandbys.ts";
import { awaitReplayed, prepareStop } from "../../cluster/nodes/switchover.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { type ClusterPlan, containerPlanOf } from "../../model/clusterPlan.ts";
import { onSameSite } from "../../model/sites.ts";
import { withConnection } from "../../postgres/connections.ts";
import { requestPatroni } from "../../postgres/patroni.ts";
import { commandLine } from "../../util/commandLine.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { readSiteReports, requestSiteChange } from "./reports.ts";

/** Switches over from `primary` to a node of the other site. Once requested, the nodes finish or cancel it without this process. */
export async function switchSites(
  plan: ClusterPlan,
  primary: string,
  to: string,
  say: (line: string) => void,
  wait = false,
): Promise<void> {
  const container = containerOf(plan, primary);
  const unblock = async () => {
    const response = await requestPatroni(containerOf(plan, to), "POST", "/unblock");
    return response?.status === 200 ? JSON.parse(response.body) : [];
  };
  await withConnection(container, async (client) => {
    const { rows } = await client.query(
      "select application_name as name from pg_stat_replication where state = 'streaming'",
    );
    refuseUnreadySite(
      plan,
      to,
      rows.map(({ name }) => name),
    );
    await prepareStop(container, primary, say, wait);
    await awaitReplayed(client, to, say, unblock);
    await disconnectStalledStandbys(client, [to], say);
  });
  await requestSiteChange(plan, primary, "/handover", to);
  say(`${primary}: stopping; ${to} is promoted when it has all WAL`);
  await awaitPromoted(plan, to, primary);
}

function refuseUnreadySite(plan: ClusterPlan, to: string, streaming: readonly string[]): void {
  const site = onSameSite(plan, containerPlanOf(plan, to), plan.nodes).map(({ name }) => name);
  const missing = site.filter((name) => !streaming.includes(name));
  const needed = plan.synchronous?.dataDurability === "required" ? 2 : 1;
  if (!missing.includes(to) && site.length - missing.length >= needed) return;
  throw new UserError(
    `Nothing was changed, because ${to} could not take writes. Not streaming from the primary: ${missing.join(", ")}. ${details(plan)}`,
  );
}

const details = ({ stack }: ClusterPlan) => `Details: ${commandLine("status")} --stack ${stack}`;

/** Waits until `to` accepts writes. Throws a UserError if `from` cancels the switchover. */
export async function awaitPromoted(plan: ClusterPlan, to: string, from?: string): Promise<void> {
  const nodes = plan.nodes.filter(({ name }) => name === to || name === from);
  let position: number | undefined;
  const poll = async () => {
    const reports = await readSiteReports(plan, nodes);
    const [source, target] = [from, to].map((name) => reports.find(({ node }) => node === name));
    if (source?.handover_error)
      throw new UserError(
        `The switchover was cancelled, and site ${source.site} stays primary: ${source.handover_error}.`,
      );
    // Replay counts as progress, but not while the old primary keeps writing.
    if (target && !target.is_standby) position = target.position;
    return target?.is_writable || undefined;
  };
  const onTimeout = () => new UserError(`${to} has not been promoted within 60 s. ${details(plan)}`);
  await until(poll, { timeout: 60_000, interval: 500, progress: () => position, onTimeout });
}

/** Waits for the end of a switchover between the sites that an interrupted command has started. */
export async function awaitPendingSwitchover(plan: ClusterPlan): Promise<void> {
  const isOver = async () =>
    (await readSiteReports(plan)).every(({ handover, is_handing_over }) => !handover && !is_handing_over) || undefined;
  const onTimeout = () => new UserError(`An earlier switchover has not ended within 60 s. ${details(plan)}`);
  await until(isOver, { timeout: 60_000, interval: 500, onTimeout });
}
