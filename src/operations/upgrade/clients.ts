import pg from "pg";
import { clientPoolerName, upgradeRole } from "../../cluster/config/patroni.ts";
import { closeToClients, setUpgradeState } from "../../cluster/upgradeState.ts";
import { Shell } from "../../docker/shell.ts";
import type { Side } from "../../features/upgrade/sides.ts";
import { type Blocker, blockersQuery } from "../../replication/lockWaits.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";

/** SQL that selects the sessions of applications, operators and pg_cron jobs, but not the cluster's own. */
const fromClients = `from pg_stat_activity left join pg_stat_ssl using (pid)
  where backend_type in ('client backend', 'pg_cron') and datname <> 'postgres' and usename <> all ('{subscriber,backup,${upgradeRole}}')
    and (usename, application_name) <> ('postgres', 'postgres-cluster')`;

/** SQL for the sessions that the pooler releases after their transaction. Among clients, only the pooler has the cluster's certificate. */
const isPooled = ({ plan: { pooling } }: Side) =>
  pooling?.mode === "session"
    ? "false"
    : `client_dn in ('/CN=node', '/CN=${clientPoolerName}') and usename <> all (array[${(pooling?.sessionRoles ?? []).map(pg.escapeLiteral)}]::name[])`;

const findSessions = (side: Side, condition: string) =>
  side.rows<Blocker>(blockersQuery(`array(select pid ${fromClients} and ${condition})`));

const blockedError = (blocking: readonly Blocker[]) =>
  new UserError(`Open transactions block the cutover. Wait for them or end them, then repeat the command:
${blocking.map(({ who, end }) => `  ${who}\n    ${end};`).join("\n")}`);

/** Waits, before clients are paused, for prepared transactions and for long ones that write or that came through the pooler. */
export async function awaitLongTransactions(side: Side, update: (detail: string) => void): Promise<void> {
  let blocking: readonly Blocker[] = [];
  const haveEnded = async () => {
    const long = await findSessions(
      side,
      `(${isPooled(side)} or backend_xid is not null) and xact_start < now() - interval '1 s'`,
    );
    blocking = [...long, ...(await side.rows<Blocker>(blockersQuery("array[0]")))];
    if (blocking.length > 0) update(`waiting for ${blocking[0]!.who}`);
    return blocking.length === 0 || undefined;
  };
  await until(haveEnded, { timeout: 60_000, onTimeout: () => blockedError(blocking) });
}

/** Waits until the primary reports this role to the proxies. */
export async function awaitReportedRole({ container, node }: Side, role: "primary" | "follower"): Promise<void> {
  const script = `SECONDS=0; until read -r role _ < /dev/tcp/127.0.0.1/8009; [ "$role" = "$1" ]; do [ $SECONDS -lt 10 ] || exit 1; sleep 0.01; done`;
  const { exitCode } = await Shell.in(container).run(script, role);
  if (exitCode !== 0) throw new UserError(`${node} did not report the role "${role}" to the proxy within 10 s.`);
}

/** Once this returns, proxies and poolers queue clients instead of routing them to this side. */
export async function holdClients(side: Side): Promise<void> {
  await setUpgradeState(await side.client(), "entrance", "closed");
  await awaitReportedRole(side, "follower");
}

/** For this long after a primary has withdrawn, a pooler may still connect because of an earlier role check. */
const routingDelayMs = 150;

/** No client can write once this returns. Pooled sessions may finish their transactions; all other sessions are terminated. */
export async function disconnectClients(side: Side): Promise<void> {
  const start = performance.now();
  let blocking: readonly Blocker[] = [];
  const hasPoolerLeft = async () => {
    const isRoutingUpdated = !side.plan.pooling || performance.now() > start + routingDelayMs;
    blocking = await findSessions(side, isPooled(side));
    return (isRoutingUpdated && blocking.length === 0) || undefined;
  };
  await until(hasPoolerLeft, { timeout: 5000, interval: 10, onTimeout: () => blockedError(blocking) });
  await closeToClients(await side.client());
  const [closedAt] = await side.values("select clock_timestamp()::text");
  const terminate = `select pg_terminate_backend(pid) ${fromClients} and backend_start <= $1`;
  await until(async () => (await side.rows(terminate, "postgres", [closedAt])).length === 0 || undefined, {
    timeout: 5000,
    interval: 5,
    onTimeout: () => new UserError(`Sessions on ${side.node} that can still write did not terminate within 5 s.`),
  });
  const prepared = await side.rows<Blocker>(blockersQuery("array[0]"));
  if (prepared.length > 0) throw blockedError(prepared);
}
