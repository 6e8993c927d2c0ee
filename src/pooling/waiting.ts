import { paths } from "../core/paths.ts";
import { type ClusterPlan, withRole } from "../core/plan.ts";
import { formatSpan } from "../core/units.ts";
import { type Finding, note } from "../health/finding.ts";
import { containerOf } from "../place/cluster.ts";
import { unlessEnded } from "../place/container.ts";
import { Shell } from "../place/shell.ts";
import { poolPort } from "./pgbouncer.ts";

/** Seconds. A change of the primary takes less. */
const long = 10;

/** By container, what PgBouncer says of its pools. Nothing of one that does not answer, which `judgePool` tells. */
export async function readQueues(plan: ClusterPlan): Promise<Readonly<Record<string, string>>> {
  const show = `timeout 5 psql -XAF $'\\t' -h ${paths.socketDirectory} -p ${poolPort} -U pgbouncer pgbouncer -c 'show pools'`;
  const asked = withRole(plan, "pool").map(async ({ name }) => {
    const said = await Shell.in(containerOf(plan, name)).run(show).catch(unlessEnded);
    return [name, said?.stdout ?? ""];
  });
  return Object.fromEntries(await Promise.all(asked));
}

/** The server has room and little to do, and knows nothing of those who stand in line before it. */
export const examineQueues = (queues: Readonly<Record<string, string>>): Finding[] =>
  Object.entries(queues).flatMap(([pool, shown]) => {
    const [names = [], ...rows] = shown.split("\n").map((line) => line.split("\t"));
    return rows
      .map((row) => Object.fromEntries(names.map((name, column) => [name, row[column]])))
      .filter(({ maxwait }) => Number(maxwait) > long)
      .map(({ user, database, cl_waiting, sv_active, maxwait }) => {
        const what = `clients of ${user} in ${database} have waited for up to ${formatSpan(1000 * Number(maxwait))}: ${cl_waiting} in line, ${sv_active} connections in use`;
        const remedy =
          "end the long transactions that `pg_stat_activity` shows, or raise `pooling.size`, and the role's `connectionLimit` if it has one";
        return note("pool", what, remedy, pool);
      });
  });
