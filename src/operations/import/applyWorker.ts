import { stackConfigPath } from "../../model/clusterSpec.ts";
import { describeLastWorkerError } from "../../replication/workerErrors.ts";
import { commandLine } from "../../util/commandLine.ts";
import { untilOrTimeout } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { subscriptionName } from "./subscribe.ts";
import { queryTarget, type Target } from "./target.ts";

/** Each subscription needs a worker. So does the launcher of these workers, and that of an extension. */
const shortagesQuery = `select name, needed::int
  from (select count(*) + 1 as count from pg_subscription where subenabled) as workers,
  lateral (values
    ('max_logical_replication_workers', workers.count),
    ('max_worker_processes', workers.count + 1 + (
      select count(*) from pg_stat_activity where backend_type ~* '^(pg_cron|timescaledb).* launcher$'))
  ) as limits (name, needed) where current_setting(name)::int < needed`;

/** Throws a UserError if the target cannot run another apply worker. PostgreSQL would only log a warning. */
export async function requireFreeWorker(target: Target): Promise<void> {
  const shortages = await queryTarget(target, shortagesQuery);
  if (shortages.length === 0) return;
  const { stack } = target.plan;
  const settings = shortages.map(({ name, needed }) => `\`${name}: ${needed}\``).join(" and ");
  throw new UserError(`${stack} has no free worker to replicate ${target.database}. Nothing was copied.
Set ${settings} in \`parameters\` of ${stackConfigPath(stack)}, and run: ${commandLine("up")} --stack ${stack}`);
}

/** A worker that cannot connect, or whose slot is missing, has a process for a moment, but no position. */
const isReceivingQuery = `select from pg_stat_subscription join pg_subscription s on s.oid = subid
  where s.subname = '${subscriptionName}' and received_lsn is not null
    and subdbid = (select oid from pg_database where datname = current_database())`;

/** Waits for the apply worker to hear from the source. If it does not, returns the reason. */
export async function describeWhyNotReplicating(target: Target): Promise<string | undefined> {
  const isReceiving = async () => (await queryTarget(target, isReceivingQuery))[0];
  if (await untilOrTimeout(isReceiving, { timeout: 60_000, interval: 250 })) return undefined;
  return (await describeLastWorkerError(target.container)) || "Nothing has arrived for 60 s, and no error was logged.";
}
