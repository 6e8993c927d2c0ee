import { type ClusterPlan, isEntrance, type ScopePlan } from "../core/plan.ts";
import { ensureRoles } from "../entrance/roles.ts";
import type { Secrets } from "../health/finding.ts";
import type { Leader, Mend } from "../health/live.ts";
import { live } from "../live.ts";
import { forgetArbiters } from "../nodes/arbiter.ts";
import type { Container } from "../place/container.ts";
import type { Connections } from "../place/sql.ts";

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
  await ask((client) => ensureRoles(client, plan.owner, secrets, mend));
  for (const { settle } of live) {
    await settle?.(
      { plan, scope, container, isEntrance: isEntrance(plan, scope.name), ask, connections, passwords },
      mend,
    );
  }
}
