import { recordData } from "../cluster/dataRecord.ts";
import { awaitMembers } from "../cluster/nodes/awaitMembers.ts";
import { reconcileCpuLimit } from "../cluster/nodes/cpuLimit.ts";
import { refuseMissingData } from "../cluster/nodes/databaseRename.ts";
import type { Repair } from "../cluster/runtimeFeature.ts";
import { containerOf, withoutUnreachableNodes } from "../docker/clusterContainers.ts";
import type { Container } from "../docker/container.ts";
import { describeContainerFailure } from "../docker/logErrors.ts";
import { Shell } from "../docker/shell.ts";
import { checkArchiving } from "../features/backups/checkArchiving.ts";
import { reconcileDrainMark } from "../features/drain/mark.ts";
import { withoutDrainedHosts } from "../features/drain/runtime.ts";
import { reconcileLogical } from "../features/logical/reconcile.ts";
import { refuseEmptyPrimarySite } from "../features/sites/emptySite.ts";
import { diagnose, groupByRootCause } from "../health/diagnose.ts";
import { type Report, renderRemedies } from "../health/report.ts";
import { readStatus } from "../health/status.ts";
import { verify } from "../health/verify.ts";
import { type ClusterPlan, isClientScope } from "../model/clusterPlan.ts";
import type { Secrets } from "../model/secrets.ts";
import type { Connections } from "../postgres/connections.ts";
import { Patroni } from "../postgres/patroni.ts";
import { reconcilePrimary } from "../runtime/reconcilePrimary.ts";
import { say } from "../util/progress.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";
import { applySettings, applySlotLimit } from "./applySettings.ts";

/**
 * Applies the declared settings, roles and databases to every Patroni cluster of the stack, then verifies replication.
 * Idempotent, and safe to interrupt at any point. `isUnchanged`: nothing was deployed, so working backups need no new proof.
 */
export async function reconcileCluster(
  fullPlan: ClusterPlan,
  secrets: Secrets,
  image: string,
  connections: Connections,
  { recreateLost, isUnchanged = false }: { readonly recreateLost: boolean; readonly isUnchanged?: boolean },
): Promise<Report> {
  await refuseEmptyPrimarySite(fullPlan);
  await reconcileDrainMark(fullPlan);
  // Unreachable hosts are skipped; verification reports them.
  const plan = await withoutUnreachableNodes(fullPlan);
  await Promise.all(
    plan.scopes.map(async (scope) => {
      const patroni = new Patroni(plan, scope);
      await applySlotLimit(patroni);
      const primary = await awaitMembers(plan, patroni).catch((error) =>
        rethrowWithDiagnosis(error, fullPlan, connections),
      );
      const { resources } = plan.nodes.find(({ scope: nodeScope }) => nodeScope === scope.name)!;
      const container = patroni.container(primary);
      const { engine } = container;
      // During an upgrade, each PostgreSQL version validates its settings with its own image.
      const trialImage = scope.replicatesFrom ? (await container.inspect())!.Image : image;
      await applySettings(patroni, connections, plan, { stack: plan.stack, image: trialImage, resources, engine });
      const reconcileOn = async (node: string) => {
        const container = patroni.container(node);
        if (isClientScope(plan, scope.name)) {
          await connections.use(container, (client) => refuseMissingData(fullPlan, client, connections));
        }
        await reconcilePrimary(plan, scope, container, connections, secrets, applyAndLog(`${node}: `), recreateLost);
      };
      // Patroni still lists a node as the leader for a moment after it has begun to shut down.
      const ifWritable = async (node: string) => {
        const result = await connections.useIfUp(patroni.container(node), (client) => client.query(isPrimaryQuery));
        return result?.rowCount ? node : undefined;
      };
      await reconcileOn(primary).catch(async (error) => {
        if (await ifWritable(primary)) throw error;
        say(`${primary} is no longer the primary; continuing on the next primary: ${error.message}`);
        const findNextPrimary = async () => ifWritable(await awaitMembers(plan, patroni));
        await reconcileOn(await until(findNextPrimary, { timeout: 60_000, interval: 250, onTimeout: () => error }));
      });
    }),
  );
  await Promise.all(
    plan.nodes.flatMap((node) => {
      const container = containerOf(plan, node.name);
      return [reconcileCpuLimit(container, node, applyAndLog()), updateMemoryLimit(container)];
    }),
  );
  if (plan.logical) await reconcileLogical(plan, fullPlan, connections);
  recordData(plan.stack, plan.database);
  const report = await verify(fullPlan, secrets, connections);
  if (!report.ok || (isUnchanged && !report.findings.some(({ code }) => code === "not begun"))) return report;
  const archiving = diagnose(fullPlan, await checkArchiving(await withoutDrainedHosts(fullPlan), recreateLost));
  if (archiving.every(({ ok }) => ok)) return { ...report, findings: [...report.findings, ...archiving] };
  const findings = [...report.findings.filter(({ code }) => code !== "not begun"), ...archiving];
  return {
    ...report,
    ok: false,
    findings,
    recovery: "Backups and point-in-time recovery are affected: a repository gets no new WAL",
  };
}

/** Adds what `status` knows to the error of a cluster that does not come up. */
async function rethrowWithDiagnosis(error: unknown, plan: ClusterPlan, connections: Connections): Promise<never> {
  if (!(error instanceof UserError)) throw error;
  const { clients, recovery, faults } = await readStatus(plan, connections).catch(() => Promise.reject(error));
  // The error already describes the nodes that are not up, and advising `up` would be circular.
  const causes = groupByRootCause(faults).filter(
    ({ finding }) =>
      finding.result === "bad" && !finding.repairedByUp && !["container", "leader"].includes(finding.check),
  );
  const explained = causes.filter(({ consequences }) => consequences.length > 0);
  const diagnosis = renderRemedies(explained.flatMap(({ finding, consequences }) => [finding, ...consequences]));
  throw new UserError([clients, recovery, ...diagnosis, "", error.message].join("\n"));
}

const isPrimaryQuery = "select where not pg_is_in_recovery()";

const applyAndLog =
  (logPrefix = ""): Repair =>
  async (what, work) => {
    await work();
    say(`${logPrefix}${what}`);
  };

/**
 * Updates the memory limit (RLIMIT_DATA) of running PostgreSQL processes, which was computed from the container's memory when the
 * server started. A server that is starting sets the limit itself, but only a successful connection tells the two cases apart.
 */
async function updateMemoryLimit(container: Container): Promise<void> {
  const script = `shared=$(psql -XAtc "select setting from pg_settings where name = 'shared_memory_size'") || exit
bound=$(($(memory-bound "$shared") * 1024))
cd /proc
for limits in $(pgrep -x postgres | sed 's|$|/limits|' | xargs grep -sL "^Max data size *$bound "); do
  prlimit --pid "\${limits%/*}" --data=$bound: || [ ! -e "$limits" ] || exit 1
done`;
  let connectionError = "";
  await until(
    async () => {
      const { exitCode, stderr } = await Shell.in(container).run(script);
      if (exitCode === 0) return true;
      if (exitCode !== connectionFailed) {
        throw new UserError(`${container.name}: can't set the memory limit of PostgreSQL's processes: ${stderr}`);
      }
      connectionError = stderr;
      return undefined;
    },
    {
      timeout: 60_000,
      interval: 250,
      onTimeout: async () => new UserError(`${connectionError}\n${await describeContainerFailure(container)}`),
    },
  );
}

/** psql's exit code when the connection is refused or lost. */
const connectionFailed = 2;
