import type { Client } from "pg";
import { authUser } from "../../cluster/config/patroni.ts";
import { type EndpointState, probeEndpoints } from "../../cluster/proxy/endpointProbe.ts";
import { grantConnect, repairRoles, runInTransaction } from "../../cluster/repairRoles.ts";
import type { Repair, RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { isClientScope } from "../../model/clusterPlan.ts";
import { examineFailedDeallocate, findFailedDeallocate } from "./deallocatedStatements.ts";
import { type Pooler, poolersOf } from "./poolers.ts";
import { examinePooler, poolerProbe } from "./probe.ts";

/**
 * The body of the function behind `auth_query`. It returns no real verifier for a role that may not log in directly, nor for the cluster's
 * own roles, which the servers recognize by the certificate that the pooler also presents. Such roles get a verifier that no password
 * matches: PgBouncer would take an empty one for a password, and a client must not learn which roles exist.
 */
const authFunctionBody = `
  select role, coalesce(
    (select rolpassword from pg_authid where rolname = role and rolcanlogin and not rolsuper
      and rolname <> all ('{replicator,rewind,subscriber,monitor,backup,${authUser}}')
      and (rolvaliduntil is null or rolvaliduntil > clock_timestamp()) and rolpassword like 'SCRAM-SHA-256$%'),
    format('SCRAM-SHA-256$4096:%s$%s:%2$s',
      encode(substr(sha256(convert_to(role || system_identifier, 'UTF8')), 1, 16), 'base64'),
      encode(sha256(convert_to(gen_random_uuid()::text, 'UTF8')), 'base64')))
  from pg_control_system()`;

/** Creates or repairs PgBouncer's `auth_user` and the function behind its `auth_query`. */
async function ensureAuthQuery(client: Client, repair: Repair): Promise<void> {
  const needs = { login: true, superuser: false, replication: false, bypassrls: false };
  const grants = { schemas: ["postgres_cluster"], functions: ["postgres_cluster.secret_of(text)"] };
  await ensureAuthFunction(client, repair);
  await repairRoles(client, [{ name: authUser, needs, ...grants }], repair);
  await grantConnect(client, [authUser], ["postgres"], repair, { byName: true });
}

async function ensureAuthFunction(client: Client, repair: Repair): Promise<void> {
  const { rows } = await client.query(
    "select prosrc from pg_proc where oid = to_regprocedure('postgres_cluster.secret_of(text)')",
  );
  if (rows[0]?.prosrc === authFunctionBody) return;
  const statements = [
    "create schema if not exists postgres_cluster",
    "drop function if exists postgres_cluster.secret_of(text)",
    `create function postgres_cluster.secret_of(role text) returns table (name text, secret text)
       language sql security definer set search_path = pg_catalog, pg_temp as $body$${authFunctionBody}$body$`,
    "revoke all on function postgres_cluster.secret_of(text) from public",
  ];
  await repair("install the pooler's auth_query function", () => runInTransaction(client, statements));
}

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** By pooler, for each host: the pooler's certificate, if a client gets as far as the TLS handshake. */
    readonly poolers?: Readonly<Partial<Record<Pooler["name"], readonly EndpointState[]>>>;
    readonly failedDeallocate?: string | undefined;
  }
}

export const pooling: RuntimeFeature = {
  async observe(plan, servers) {
    if (!plan.pooling) return {};
    const deallocation = servers.then((each) => findFailedDeallocate(plan, each));
    const probes = poolersOf(plan).map(async ({ name, port }) => [name, await probeEndpoints(plan, port)]);
    const [endpoints, failedDeallocate] = await Promise.all([Promise.all(probes), deallocation]);
    return { poolers: Object.fromEntries(endpoints), failedDeallocate };
  },
  examine: (evidence) => [
    ...poolersOf(evidence.plan).flatMap((pooler) => {
      const endpoints = evidence.poolers?.[pooler.name];
      return endpoints ? examinePooler(evidence, pooler, endpoints) : [];
    }),
    ...examineFailedDeallocate(evidence),
  ],
  probe: poolerProbe as RuntimeFeature["probe"] & {},
  async reconcile({ plan, scope, withClient }, repair) {
    // Also on the new nodes of an upgrade, so that they are ready for the cutover.
    if (plan.pooling && isClientScope(plan, scope.replicatesFrom ?? scope.name))
      await withClient((client) => ensureAuthQuery(client, repair));
  },
};
