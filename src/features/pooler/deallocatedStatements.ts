import { containerOf } from "../../docker/clusterContainers.ts";
import { ignoreUnreachableHost } from "../../docker/container.ts";
import { type ClusterPlan, clientScope } from "../../model/clusterPlan.ts";
import { type Finding, note } from "../../model/finding.ts";
import { type Evidence, writableNodes } from "../../observe/evidence.ts";
import { parseServerLog } from "../../postgres/serverLog.ts";

// PgBouncer renames prepared statements, so a driver that runs DEALLOCATE gets an error, which aborts its transaction. PHP's PDO hides
// the error and reports a successful commit. Only the primary's log shows what happened.

const lookbackSeconds = 600;

/** Returns the name of the last prepared statement for which DEALLOCATE has recently failed. */
export async function findFailedDeallocate(
  plan: ClusterPlan,
  servers: Evidence["servers"],
): Promise<string | undefined> {
  const [primary] = writableNodes({ servers }, clientScope(plan));
  if (primary === undefined) return undefined;
  const log = await containerOf(plan, primary)
    .logSince(Math.floor(Date.now() / 1000) - lookbackSeconds, 500)
    .catch(ignoreUnreachableHost);
  const names = parseServerLog(log ?? "").flatMap(({ message, statement }) =>
    statement?.startsWith("DEALLOCATE ")
      ? (/^prepared statement "(\w+)" does not exist$/.exec(message)?.[1] ?? [])
      : [],
  );
  return names.at(-1);
}

/** A note rather than a fault, because `up` cannot repair a client's driver. */
export function examineFailedDeallocate({ failedDeallocate }: Evidence): Finding[] {
  if (failedDeallocate === undefined) return [];
  const detail = `DEALLOCATE of prepared statement ${failedDeallocate} failed: the client's transaction was rolled back, even if its driver reported a commit`;
  const remedy =
    "turn off prepared statements in clients of the pooler that use DEALLOCATE; in PHP: PDO::PGSQL_ATTR_DISABLE_PREPARES => true";
  return [note("pool", detail, remedy)];
}
