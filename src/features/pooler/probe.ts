import { examineValidity } from "../../cluster/pki/validity.ts";
import { formatEndpoints } from "../../cluster/proxy/connectionString.ts";
import { type EndpointState, findReachableHost, firstReachable } from "../../cluster/proxy/endpointProbe.ts";
import {
  type LoginFailure,
  type LoginSuccess,
  probeClientConfig,
  tryForbiddenLogin,
  tryLogin,
} from "../../cluster/proxy/loginProbe.ts";
import { endpointNeeds, endpointRemedy, examineEndpoints } from "../../cluster/proxy/unreachableEndpoints.ts";
import { type ClusterPlan, type ContainerPlan, clientScope, containersWithRole } from "../../model/clusterPlan.ts";
import { breaking, type Finding, fail, needing, note, pass } from "../../model/finding.ts";
import type { Secrets } from "../../model/secrets.ts";
import { type Evidence, writableNodes } from "../../observe/evidence.ts";
import type { Probe } from "../../observe/probe.ts";
import { commandLine } from "../../util/commandLine.ts";
import { type Pooler, poolersOf } from "./poolers.ts";

interface PoolerLogins {
  readonly pooler: Pooler;
  readonly owner: LoginSuccess | LoginFailure;
  readonly violations: readonly string[];
}

/** The SQLSTATEs of a refused login. PgBouncer uses 08P01 for everything that it refuses itself. */
const refusalCodes = ["08P01", "28P01"];

/** Generous, because clients wait for a server connection when all are in use, or while the next primary is being promoted. */
const loginTimeoutMs = 20_000;

/** Verifies that the pooler admits the owner, and rejects a superuser and a wrong password, as the proxy does. */
export const poolerProbe: Probe<readonly PoolerLogins[]> = {
  gather: ({ plan, secrets }) => Promise.all(poolersOf(plan).map((pooler) => tryLogins(plan, secrets, pooler))),
  judge: (results, evidence) => results.flatMap((logins) => judgeLogins(logins, evidence)),
};

async function tryLogins(plan: ClusterPlan, secrets: Secrets, pooler: Pooler): Promise<PoolerLogins> {
  const { port } = pooler;
  const config = probeClientConfig(plan, await findReachableHost(plan, port), port);
  const ssl = { ca: secrets.caCertificate };
  const timeouts = { connectionTimeoutMillis: loginTimeoutMs, query_timeout: loginTimeoutMs };
  const client = { ...config, ...timeouts, user: plan.owner, database: plan.database, password: secrets.owner, ssl };
  const [owner, ...violations] = await Promise.all([
    tryLogin(plan, client),
    tryForbiddenLogin("a superuser", { ...client, user: "postgres" }, refusalCodes),
    tryForbiddenLogin("a client with a wrong password", { ...client, password: `not ${secrets.owner}` }, refusalCodes),
  ]);
  return { pooler, owner, violations: violations.flat() };
}

function judgeLogins({ pooler, owner, violations }: PoolerLogins, evidence: Evidence): Finding[] {
  const endpoints = evidence.poolers?.[pooler.name];
  // An unreachable pooler has already been reported.
  if (endpoints && "noAnswer" in firstReachable(endpoints)) return [];
  if ("noAnswer" in owner) return examinePooler(evidence, pooler, [owner]);
  if (owner.standby !== (pooler.routesTo === "standby"))
    return examinePooler(evidence, pooler, [{ noAnswer: `the server behind it is not a ${pooler.routesTo}` }]);
  const remedy = `${commandLine("up")} --stack ${evidence.plan.stack}`;
  return violations.map((what) => fail("pool", `through the pooler, ${what}`, remedy));
}

/** Checks the pooler's endpoints. Skipped without a primary, because the pooler then makes clients wait. */
export function examinePooler(evidence: Evidence, pooler: Pooler, endpoints: readonly EndpointState[]): Finding[] {
  const result = firstReachable(endpoints);
  const { plan, containers, at } = evidence;
  const scope = clientScope(plan);
  const pools = containersWithRole(plan, pooler.name).filter(({ name }) => containers[name]?.state === "running");
  if (pools.length === 0 || writableNodes(evidence, scope).length === 0) return [];
  const address = formatEndpoints(plan, pooler.port);
  if ("noAnswer" in result) {
    const names = pools.map(({ name }) => name);
    const detail = `clients cannot connect at ${address}: ${result.noAnswer}`;
    // The pooler relays the server's errors, and in that case a restart would only disconnect the working clients.
    const needs = endpointNeeds(plan, names, pooler.routesTo);
    const finding = needing(fail("pool", detail, endpointRemedy(plan, names[0]!, result)), ...needs, "databases");
    return [breaking(finding, `network ${names[0]}`)];
  }
  const unreachable = examineEndpoints(evidence, pooler.name, pooler.port, endpoints, pooler.routesTo);
  return [
    ...(unreachable.length > 0 ? unreachable : [pass("pool", `clients can connect at ${address}`)]),
    examineValidity(plan, "the pooler's certificate", result, at),
    ...examineImageAge(evidence, pools),
  ];
}

/** Reports a pooler with an older image. Updates do not replace the pooler, because all its clients would have to reconnect. */
function examineImageAge({ plan, containers }: Evidence, pools: readonly ContainerPlan[]): Finding[] {
  const nodeImages = plan.nodes.map(({ name }) => containers[name]?.image);
  if (pools.every(({ name }) => nodeImages.includes(containers[name]?.image))) return [];
  const detail = "has older packages than the nodes; updating the pooler makes its clients reconnect";
  return [note("packages", detail, `${commandLine("update")} --stack ${plan.stack} --pool`, pools[0]!.role)];
}
