import { X509Certificate } from "node:crypto";
import { rootCertificates } from "node:tls";
import { splitCertificates } from "../../cluster/pki/certificates.ts";
import { examineValidity, type Validity, validityOf } from "../../cluster/pki/validity.ts";
import { findReachableHost } from "../../cluster/proxy/endpointProbe.ts";
import {
  type LoginFailure,
  type LoginSuccess,
  probeClientConfig,
  probeTimeoutMs,
  tryForbiddenLogin,
  tryLogin,
} from "../../cluster/proxy/loginProbe.ts";
import { endpointNeeds, endpointRemedy } from "../../cluster/proxy/unreachableEndpoints.ts";
import { clientScope, containersWithRole, dockerCommand, loginsOf } from "../../model/clusterPlan.ts";
import { type Finding, fail, needing, note, pass, upRepairs } from "../../model/finding.ts";
import type { Evidence } from "../../observe/evidence.ts";
import type { Probe } from "../../observe/probe.ts";

interface ClientResults {
  /** The logins that must succeed. The first one is the application's. */
  readonly logins: readonly Attempt[];
  /** The logins that must be refused but succeeded, or could not be tested. */
  readonly intruders: readonly string[];
  readonly caCertificates: readonly Validity[];
}

interface Attempt {
  readonly user: string;
  readonly host: string;
  readonly port: number;
  readonly wanted: "primary" | "standby";
  readonly result: LoginSuccess | LoginFailure;
}

/** Checks that the declared roles can log in through the proxy's ports, and that insecure logins are refused. */
export const clientProbe: Probe<ClientResults> = {
  async gather({ plan, secrets }) {
    const { owner, database, readOnlyPort } = plan;
    const reachableHost = await findReachableHost(plan);
    const ssl = { ca: secrets.caCertificate };
    const password = secrets.owner as string | undefined; // other roles may have no password
    const statement_timeout = probeTimeoutMs; // overrides the database's own setting
    const client = {
      ...probeClientConfig(plan, reachableHost, plan.port),
      statement_timeout,
      user: owner,
      database,
      password,
      ssl,
    };
    const attempt = async (
      change: Partial<typeof client> = {},
      wanted: Attempt["wanted"] = "primary",
    ): Promise<Attempt> => {
      const config = { ...client, ...change };
      const { user, host, port } = config;
      return { user, host, port, wanted, result: await tryLogin(plan, config) };
    };
    const hasStandbys = plan.mode !== "logical" && clientScope(plan).nodes.length > 1;
    const logins = [
      attempt(),
      ...(hasStandbys ? [attempt({ port: readOnlyPort }, "standby")] : []),
      attempt({ user: "monitor", password: secrets.monitor }),
      // The password of a role added by a failed `up` is not recorded. That login is refused, and the next `up` repairs it.
      ...loginsOf(plan).map(({ name, database }) =>
        attempt({ user: name, database, password: secrets.roles?.[name] ?? "unknown" }),
      ),
      ...plan.hosts.flatMap(({ address }) => (address === reachableHost ? [] : [attempt({ host: address })])),
    ];
    const intruders = [
      tryForbiddenLogin("a client without TLS", { ...client, ssl: false }, ["28000"]),
      tryForbiddenLogin("a client that trusts another CA", { ...client, ssl: { ca: rootCertificates[0]! } }, [
        "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
        "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
        "SELF_SIGNED_CERT_IN_CHAIN",
      ]),
      tryForbiddenLogin("a superuser", { ...client, user: "postgres" }, ["28000"]),
      tryForbiddenLogin("a client with a wrong password", { ...client, password: `not ${secrets.owner}` }, ["28P01"]),
    ];
    return {
      logins: await Promise.all(logins),
      intruders: (await Promise.all(intruders)).flat(),
      caCertificates: splitCertificates(secrets.caCertificate).map((pem) => validityOf(new X509Certificate(pem))),
    };
  },
  judge: judgeClients,
};

function judgeClients({ logins, intruders, caCertificates }: ClientResults, evidence: Evidence): Finding[] {
  const { plan, at } = evidence;
  const reachableHost = logins[0]!.host;
  const proxies = containersWithRole(plan, "proxy");
  const proxyAt = (address: string) => {
    const host = plan.hosts.find((each) => each.address === address)?.name;
    return proxies.find((each) => each.host === host)!.name;
  };
  // The container check reports a proxy that is not running.
  const relevant = logins.filter(
    ({ host }) => host === reachableHost || evidence.containers[proxyAt(host)]?.state === "running",
  );
  const [certificate] = logins.flatMap(({ result }) => ("noAnswer" in result ? [] : [result.certificate]));
  const refused = "refused: without TLS, another CA, a superuser, a wrong password";
  return [
    ...relevant.map((login) => judgeLogin(login, evidence, proxyAt(login.host))),
    ...("noAnswer" in logins[0]!.result
      ? []
      : intruders.length > 0
        ? intruders.map((detail) => fail("intruders", detail, upRepairs(plan)))
        : [pass("intruders", refused)]),
    ...(certificate ? [examineValidity(plan, "the certificate", certificate, at)] : []),
    ...caCertificates.map((validity) => examineValidity(plan, "the CA certificate", validity, at)),
  ];
}

function judgeLogin({ user, host, port, wanted, result }: Attempt, evidence: Evidence, proxy: string): Finding {
  const { plan, containers } = evidence;
  const address = `${host}:${port}`;
  if ("noAnswer" in result) {
    if (result.isAtLimit && plan.roles.some(({ name, connectionLimit }) => name === user && connectionLimit)) {
      const remedy = "if the role needs more connections, raise its `connectionLimit`";
      return note("clients", `role ${user} has reached its connection limit`, remedy);
    }
    const detail = `${user} can't log in at ${address}: ${result.noAnswer}`;
    const needs = endpointNeeds(plan, [proxy], wanted);
    return needing(fail("clients", detail, endpointRemedy(plan, proxy, result)), ...needs, "databases");
  }
  if (result.standby === (wanted === "standby")) {
    return pass("clients", `${user} reaches the ${wanted} at ${address}, ${result.tls}, verify-full`);
  }
  const node = plan.nodes.find(({ name }) => [name, containers[name]?.address].includes(result.address));
  const detail = `${address} routes to ${node?.name}, which is not a ${wanted}`;
  return fail("clients", detail, dockerCommand(plan, "restart", proxy));
}
