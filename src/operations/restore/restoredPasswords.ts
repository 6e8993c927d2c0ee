import pg from "pg";
import type { ScopePlan } from "../../model/clusterPlan.ts";
import { Connections } from "../../postgres/connections.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { verifierOf } from "../../postgres/scram.ts";
import { readAppliedSecrets } from "../../reconcile/appliedCluster.ts";
import type { RestoreContext } from "./restoreJob.ts";

/**
 * Builds a query for the statements that give the stack's roles their current passwords in the restored data, or no password if the stack
 * has none yet. The server accepts clients long before `up` sets passwords, and the old ones may have been rotated because they leaked.
 */
export async function buildPasswordQuery({ prepared, plan }: RestoreContext, scope: ScopePlan): Promise<string> {
  const secrets = await readAppliedSecrets(prepared, plan.stack);
  const passwords = new Map(
    secrets && Object.entries({ ...secrets.roles, [plan.owner]: secrets.owner, monitor: secrets.monitor }),
  );
  const names = new Set([plan.owner, "monitor", ...[...plan.databases, ...plan.roles].map(({ name }) => name)]);
  await using connections = new Connections();
  // Keep the stored verifiers: with a new salt, the pooler could not log in for the clients that are waiting.
  const stored = await new Patroni(plan, scope).queryPrimary(connections, (client) =>
    client.query<{ rolname: string; rolpassword: string | null }>("select rolname, rolpassword from pg_authid"),
  );
  const rows = [...names].map((name) => {
    const password = passwords.get(name);
    const storedVerifier = stored?.rows.find(({ rolname }) => rolname === name)?.rolpassword ?? null;
    const verifier = password === undefined ? "null" : pg.escapeLiteral(verifierOf(password, storedVerifier));
    return `(${pg.escapeLiteral(name)}, ${verifier})`;
  });
  return `select format('alter role %I password %L', rolname, verifier)
    from (values ${rows.join(", ")}) as present (rolname, verifier) join pg_authid using (rolname)`;
}
