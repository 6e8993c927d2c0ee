import { upgradeRole } from "../../cluster/config/patroni.ts";
import type { PrimaryContext, Repair, RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { closeToClients, readUpgradeState, setUpgradeState } from "../../cluster/upgradeState.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { ClusterPlan, ScopePlan } from "../../model/clusterPlan.ts";
import { isBeingUpgraded } from "../../model/clusterPlan.ts";
import { breaking, type Finding, fail, pass, unknown } from "../../model/finding.ts";
import { versionOf } from "../../model/postgres/versions.ts";
import { type Evidence, noAnswer, writableNodes } from "../../observe/evidence.ts";
import { Server } from "../../postgres/server.ts";
import { dropSlot } from "../../replication/subscription.ts";
import { describeWorkerError, parseWorkerErrors } from "../../replication/workerErrors.ts";
import { logsCommand } from "../../util/commandLine.ts";
import { say } from "../../util/progress.ts";
import { formatBytes } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import { schema, unpublish, updateDdlCapture } from "./publish.ts";
import { slotFor, slotPrefix, upgradeCommand } from "./sides.ts";
import { isApplyFailing, isSubscribed } from "./stream.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** The state of replication to the nodes with the other PostgreSQL version. */
    readonly upgrade?: readonly Finding[];
  }
}

export const upgrade: RuntimeFeature = {
  async observe(plan, pendingServers) {
    const servers = await pendingServers;
    const findings = plan.scopes
      .filter(({ replicatesFrom }) => replicatesFrom)
      .map((scope) => {
        const unchecked = (reason: string) => [
          unknown(
            "upgrade",
            `could not check replication from the other PostgreSQL version: ${reason}`,
            `if this persists, see the log: ${logsCommand(plan.stack, scope.nodes[0]!)}`,
            scope.nodes.join(", "),
          ),
        ];
        const expired = new Promise<Finding[]>((resolve) =>
          setTimeout(resolve, 10_000, unchecked("no answer within 10 s")).unref(),
        );
        return Promise.race([
          checkReplication(plan, scope, servers).catch((error) => unchecked(noAnswer(error).noAnswer)),
          expired,
        ]);
      });
    return { upgrade: (await Promise.all(findings)).flat() };
  },
  // `up` does not depend on this replication, and `upgrade` runs `up` to repair it.
  examine: ({ upgrade = [], isForUp }) => upgrade.filter(({ result }) => !isForUp || result !== "unknown"),
  reconcile: reconcileUpgrade,
};

const resumeAdvice = (plan: ClusterPlan) =>
  `\`${upgradeCommand(plan.stack)} --finish\`, or \`--back\`, resumes the interrupted cutover`;

/** Checks replication to `scope`, per database. Broken replication is only a note, because clients do not depend on these nodes. */
async function checkReplication(plan: ClusterPlan, scope: ScopePlan, servers: Evidence["servers"]): Promise<Finding[]> {
  const [sourceNode, targetNode] = [plan.scopes.find(({ name }) => name === scope.replicatesFrom)!, scope].map(
    (each) => writableNodes({ servers }, each)[0],
  );
  if (!sourceNode || !targetNode) return [];
  await using from = new Server(containerOf(plan, sourceNode));
  await using to = new Server(containerOf(plan, targetNode));
  if ((await readUpgradeState(await from.client())).entrance === "closed")
    return [
      breaking(
        fail("upgrade", "closed to clients: a cutover has not finished", resumeAdvice(plan), sourceNode),
        "writes",
      ),
    ];
  const version = versionOf(plan.nodes.find(({ name }) => name === targetNode)!);
  const remedy = `unless it is already running, run this to compare both versions and copy the databases that differ: \`${upgradeCommand(plan.stack)} --to ${version}\``;
  const lagQuery = `select (pg_current_wal_lsn() - write_lsn)::float8 from pg_replication_slots join pg_stat_replication on pid = active_pid where slot_name = $1`;
  const checkDatabase = async (database: string): Promise<Finding> => {
    const [lagBytes] = await from.values<number | null>(lagQuery, "postgres", [slotFor(database)]);
    const firstFailure = `select format('At %s, this schema change was not replicated: %s', at::timestamptz(0), what) from ${schema}.failures order by at limit 1`;
    const [failure] = (await isSubscribed(to, database)) ? await to.values(firstFailure, database) : [];
    const isStreaming = typeof lagBytes === "number" && !(await isApplyFailing(to, database));
    const state = `${database} ${isStreaming ? "is replicating" : "is not replicating"} to PostgreSQL ${version}`;
    if (isStreaming && !failure)
      return pass("upgrade", `${state}, ${formatBytes(Math.max(lagBytes, 0))} behind`, targetNode);
    // The log does not name the database of an error.
    const last = isStreaming ? undefined : parseWorkerErrors(await to.container.logTail(200)).at(-1);
    const error = last && `The last replication error on this node: ${describeWorkerError(last)}`;
    return { ...pass("upgrade", [state, failure, error].filter(Boolean).join(". "), targetNode), remedy };
  };
  const findings: Finding[] = [];
  for (const database of await from.databases()) findings.push(await checkDatabase(database));
  return findings;
}

/**
 * During an upgrade, keeps the replicating nodes closed to clients. Otherwise removes what an upgrade has left, also in a cluster that was
 * restored from a backup taken during one.
 */
async function reconcileUpgrade({ plan, scope, container, withClient }: PrimaryContext, repair: Repair): Promise<void> {
  const { entrance } = await withClient(readUpgradeState);
  if (entrance === (scope.replicatesFrom ? "open" : "closed"))
    throw new UserError(
      `Clients ${scope.replicatesFrom ? "are" : "are not"} routed to ${scope.nodes.join(", ")}, which contradicts the stack file. What to do: ${resumeAdvice(plan)}`,
    );
  if (scope.replicatesFrom && !entrance)
    await repair("close the replicating nodes to clients", () => withClient(closeToClients));
  await using server = new Server(container);
  if (isBeingUpgraded(plan)) return await updateDdlCapture(server, repair);
  const { rowCount } = await withClient((client) =>
    client.query(`select from pg_roles where rolname = '${upgradeRole}'`),
  );
  if (rowCount === 0) return;
  await repair("remove the slots, publications and roles of an ended upgrade", async () => {
    const client = await server.client();
    const slots = await server.values(
      `select slot_name from pg_replication_slots where starts_with(slot_name, '${slotPrefix}')`,
    );
    if (slots.length > 0) await dropSlot(client, ...slots);
    for (const database of await server.databases()) {
      await unpublish(await server.watched(database, container.name, say));
      await server.disconnect(database);
    }
    for (const name of ["entrance", "since", "copied"] as const) await setUpgradeState(client, name);
    await client.query(`drop role if exists postgres_cluster_copy, ${upgradeRole}`); // the first is an earlier release's
  });
}
