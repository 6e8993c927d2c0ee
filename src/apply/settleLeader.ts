import { type ClusterPlan, isEntrance, type ScopePlan } from "../core/plan.ts";
import { ensureDatabase } from "../databases/create.ts";
import { ensureAccess, ensureRoles } from "../entrance/roles.ts";
import type { Secrets } from "../health/finding.ts";
import type { Leader, Mend } from "../health/live.ts";
import { live } from "../live.ts";
import { forgetArbiters } from "../nodes/arbiter.ts";
import type { Container } from "../place/container.ts";
import type { Connections } from "../place/sql.ts";
import { recordOf } from "./record.ts";

/** Brings what a Patroni cluster has to what is declared: who decides, roles, databases, and what capabilities add. */
export async function settleLeader(
  plan: ClusterPlan,
  scope: ScopePlan,
  container: Container,
  connections: Connections,
  secrets: Secrets | undefined,
  mend: Mend,
): Promise<void> {
  if (isEntrance(plan, scope.name)) await forgetArbiters(plan, mend);
  const ask: Leader["ask"] = (work, database) => connections.use(container, work, database);
  const passwords = secrets?.roles ?? {};
  const lastApplied = async () => (await recordOf({ plan }))?.spec;
  const leader = {
    plan,
    scope,
    container,
    isEntrance: isEntrance(plan, scope.name),
    ask,
    connections,
    passwords,
    lastApplied,
  };
  await ask(async (client) => {
    await ensureRoles(client, plan.owner, secrets, mend);
    await ensureDatabase(client, leader, plan.database, mend);
    await ensureAccess(client, plan.database, mend);
  });
  for (const { settle } of live) await settle?.(leader, mend);
}
