import { removeStaleEtcdMembers } from "../cluster/etcdMembers.ts";
import { ensureAccess, ensureRoles } from "../cluster/roles.ts";
import type { PrimaryContext, Repair } from "../cluster/runtimeFeature.ts";
import type { Container } from "../docker/container.ts";
import { ensureDatabase } from "../features/databases/create.ts";
import { type ClusterPlan, isClientScope, type ScopePlan } from "../model/clusterPlan.ts";
import type { Secrets } from "../model/secrets.ts";
import type { Connections } from "../postgres/connections.ts";
import { findAppliedSpecs } from "./clusterRecord.ts";
import { runtimeFeatures } from "./runtimeFeatures.ts";

/** Reconciles one Patroni cluster with the stack file: etcd members, roles, databases, and the objects of each feature. */
export async function reconcilePrimary(
  plan: ClusterPlan,
  scope: ScopePlan,
  container: Container,
  connections: Connections,
  secrets: Secrets | undefined,
  repair: Repair,
  recreateLost = false,
): Promise<void> {
  const primary: PrimaryContext = {
    plan,
    scope,
    container,
    servesClients: isClientScope(plan, scope.name),
    withClient: (work, database) => connections.use(container, work, database),
    connections,
    passwords: secrets?.roles ?? {},
    appliedSpecs: () => findAppliedSpecs(plan),
    recreateLost,
  };
  if (primary.servesClients) await removeStaleEtcdMembers(plan, repair);
  await primary.withClient(async (client) => {
    await ensureRoles(client, plan.owner, secrets, repair);
    await ensureDatabase(client, primary, plan.database, repair);
    await ensureAccess(client, plan.database, repair);
  });
  for (const { reconcile } of runtimeFeatures) await reconcile?.(primary, repair);
}
