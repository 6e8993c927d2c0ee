import type { TLSSocket } from "node:tls";
import pg from "pg";
import { engineAt } from "../../docker/engine.ts";
import { machineHasAddress } from "../../docker/ports.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { isLoopback } from "../../model/guarantees.ts";
import { type NoAnswer, noAnswer } from "../../observe/evidence.ts";
import { exhaustedConnectionsRemedy } from "../../observe/sessions.ts";
import { commandLine, upRepairsText } from "../../util/commandLine.ts";
import { serverIdentitySql } from "../config/patroni.ts";
import { type Validity, validityOf } from "../pki/validity.ts";
import { probeSocket } from "./probeSocket.ts";

/** Applies to connecting, and to each query. */
export const probeTimeoutMs = 5_000;

export interface LoginFailure extends NoAnswer {
  /** Set if the cause is known. */
  readonly remedy?: string;
  /** The role has reached its connection limit. PostgreSQL checks that limit only after it has accepted the password. */
  readonly isAtLimit?: true;
  /** Set if the server's certificate has expired. */
  readonly expired?: Validity;
}

export interface LoginSuccess {
  /** The server's address in the cluster's network, or the node's name in a cluster with several hosts. */
  readonly address: string;
  readonly standby: boolean;
  readonly tls: string;
  readonly certificate: Validity;
}

/** The connection options of all probes, limited to those that PgBouncer accepts too. */
export const probeClientConfig = (plan: ClusterPlan, host: string, port: number) => ({
  host,
  port,
  stream: () => probeSocket(plan.hosts),
  application_name: "postgres-cluster verify",
  connectionTimeoutMillis: probeTimeoutMs,
  query_timeout: probeTimeoutMs,
});

/** With `ca`, Node checks the chain and that the certificate names the host, like libpq's verify-full. */
export async function tryLogin(plan: ClusterPlan, config: pg.ClientConfig): Promise<LoginSuccess | LoginFailure> {
  try {
    return await withClient(config, async (client) => {
      const { rows } = await client.query(
        `select ${serverIdentitySql} as address, pg_is_in_recovery() as standby, version as tls
         from pg_stat_ssl where pid = pg_backend_pid()`,
      );
      return { ...rows[0], certificate: peerValidity(client) };
    });
  } catch (error) {
    return explainFailure(plan, config.host!, error);
  }
}

/** Error codes that `up` repairs: an expired certificate and a wrong password. */
const codesRepairedByUp = ["CERT_HAS_EXPIRED", "28P01"];

/**
 * Explains a failed login. If connecting to a local address of the Docker host fails, this program may be running
 * elsewhere, such as in a CI job's container. That is the case if the gateway of the cluster's network is not an
 * address of this machine.
 */
export async function explainFailure(plan: ClusterPlan, host: string, error: unknown): Promise<LoginFailure> {
  const { network } = plan;
  const result = noAnswer(error);
  const { code, routine, syscall } = error as pg.DatabaseError & NodeJS.ErrnoException;
  if (codesRepairedByUp.includes(code ?? "")) return { ...result, remedy: upRepairsText(plan) };
  if (code === "53300" && routine === "InitializeSessionUserId") return { ...result, isAtLimit: true };
  if (code === "53300") return { ...result, remedy: exhaustedConnectionsRemedy({}) };
  const isRefused = /Connection terminated unexpectedly|ECONNRESET|login rejected|no pg_hba/.test(result.noAnswer);
  // The Docker host itself is always allowed.
  if (plan.allow && isRefused && !(await machineHasAddress(host)))
    return { ...result, remedy: "check that `allow` has the address of the machine that runs this command" };
  // Only PostgreSQL names a routine. The proxy has then done its part, and restarting it would not help.
  if (routine) return { ...result, remedy: `see the primary's log: ${commandLine("logs")} --stack ${plan.stack}` };
  if (syscall !== "connect" || !isLoopback(host)) return result;
  const details = await engineAt().getNetwork(network).inspect().catch(noAnswer);
  const gateway = "IPAM" in details && details.IPAM?.Config?.find(({ Gateway }) => Gateway)?.Gateway;
  if (!gateway || (await machineHasAddress(gateway))) return result;
  return {
    noAnswer: `${result.noAnswer}: this command runs in a separate network namespace, and cannot reach the Docker host's ${host}`,
    remedy: "run it on the host, or in a container with `--network host`",
  };
}

/** Tries a login that must be refused with one of `expectedCodes`, and returns what is wrong. Any other error is inconclusive. */
export async function tryForbiddenLogin(
  description: string,
  config: pg.ClientConfig,
  expectedCodes: readonly string[],
): Promise<string[]> {
  try {
    return await withClient(config, async () => [`${description} can log in`]);
  } catch (error) {
    const { code, message } = error as Error & { code?: string };
    return expectedCodes.includes(code ?? "") ? [] : [`could not test whether ${description} can log in: ${message}`];
  }
}

async function withClient<T>(config: pg.ClientConfig, work: (client: pg.Client) => Promise<T>): Promise<T> {
  const client = new pg.Client(config);
  client.on("error", () => {}); // the running query reports it
  try {
    await client.connect();
    return await work(client);
  } finally {
    await client.end().catch(() => {});
  }
}

export const peerValidity = (client: pg.Client): Validity =>
  validityOf((client.connection.stream as TLSSocket).getPeerX509Certificate()!);
