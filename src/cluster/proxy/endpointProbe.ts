import pg from "pg";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import type { Validity } from "../pki/validity.ts";
import { explainFailure, type LoginFailure, peerValidity, probeClientConfig } from "./loginProbe.ts";

/** The address of a host that accepts clients on `port`; the first host's if none does. */
export async function findReachableHost(plan: ClusterPlan, port = plan.port): Promise<string> {
  const [first = "", ...others] = plan.hosts.map(({ address }) => address);
  if (others.length === 0) return first;
  const probes = [first, ...others].map(async (host) => {
    if ("noAnswer" in (await probeHost(plan, port, host))) throw new Error(host);
    return host;
  });
  return Promise.any(probes).catch(() => first);
}

/** Probes `port` on every host, and returns the first reachable endpoint, or else the first error. */
export const probeAnyEndpoint = async (plan: ClusterPlan, port: number): Promise<EndpointState> =>
  firstReachable(await probeEndpoints(plan, port));

/** The validity period of the certificate at a reachable endpoint, or the connection error. */
export type EndpointState = Validity | LoginFailure;

export const firstReachable = (all: readonly EndpointState[]): EndpointState =>
  all.find((each) => !("noAnswer" in each)) ?? all[0]!;

/** Probes `port` on every host. The results are in the order of `plan.hosts`. */
export const probeEndpoints = (plan: ClusterPlan, port: number): Promise<EndpointState[]> =>
  Promise.all(plan.hosts.map(({ address }) => probeHost(plan, port, address)));

/**
 * Checks without a password whether a client could log in at a published port: a server that asks for the password is
 * up. Returns the validity period of the server's certificate, or the error.
 */
export async function probeHost(plan: ClusterPlan, port: number, host: string): Promise<EndpointState> {
  let atPasswordRequest: EndpointState | undefined;
  const client: pg.Client = new pg.Client({
    ...probeClientConfig(plan, host, port),
    user: plan.owner,
    database: plan.database,
    // The certificate is only inspected, not verified: the CA is a secret in the stack's state.
    ssl: { rejectUnauthorized: false },
    password: () => {
      atPasswordRequest = unlessExpired(peerValidity(client));
      client.connection.stream.end(); // the server would log a Terminate message as a failed authentication
      throw new Error("the probe sends no password");
    },
  });
  client.on("error", () => {});
  try {
    await client.connect();
    return unlessExpired(peerValidity(client)); // no password was requested; the access check reports that
  } catch (error) {
    return atPasswordRequest ?? (await explainFailure(plan, host, error));
  } finally {
    await client.end().catch(() => {});
  }
}

/** Clients reject an expired certificate, so such an endpoint counts as unreachable. */
const unlessExpired = (validity: Validity): EndpointState =>
  validity.to > Date.now() ? validity : { noAnswer: "the certificate has expired", expired: validity };
