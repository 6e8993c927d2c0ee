import type { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { addAbortSignal } from "node:stream";
import tls from "node:tls";
import { probeTimeoutMs } from "../../cluster/proxy/loginProbe.ts";
import { probeSocket } from "../../cluster/proxy/probeSocket.ts";
import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { type Address, findHost, hostAndPort } from "../../model/addresses.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { fail, needing, pass, reaching, unknown } from "../../model/finding.ts";
import { type NoAnswer, noAnswer } from "../../observe/evidence.ts";
import type { Probe } from "../../observe/probe.ts";
import { commandLine } from "../../util/commandLine.ts";

/** PostgreSQL's SSLRequest message. */
const sslRequest = Buffer.from("0000000804d2162f", "hex");

async function fetchCertificate({ hosts }: ClusterPlan, at: Address, servername: string): Promise<X509Certificate> {
  const signal = AbortSignal.timeout(probeTimeoutMs);
  const socket = addAbortSignal(signal, probeSocket(hosts)).on("error", () => {}); // `once` reports it
  await once(socket.connect(at.port, at.host), "connect");
  socket.write(sslRequest);
  await once(socket, "data", { signal });
  // The certificate container has verified the chain, against a CA that this machine need not have.
  const secure = tls.connect({ socket, servername, rejectUnauthorized: false }).on("error", () => {});
  await once(secure, "secureConnect", { signal });
  const certificate = secure.getPeerX509Certificate()!;
  secure.resume().end();
  return certificate;
}

/** The published ports that have a PostgreSQL server behind them. */
function clientEndpoints({ containers, hosts, nodes }: ClusterPlan): Address[] {
  const otherKeys = ["internalPorts", "monitoring.port", ...(nodes.length === 1 ? ["readOnlyPort"] : [])];
  return containers.flatMap(({ host, ports }) =>
    ports
      .filter(({ key }) => !otherKeys.includes(key))
      .map(({ external }) => ({ host: findHost(hosts, host)!.address, port: external })),
  );
}

const probe: Probe<readonly (readonly [address: string, X509Certificate | NoAnswer])[]> = {
  async gather({ plan }) {
    const name = plan.serverCertificate?.name;
    if (name === undefined) return [];
    return Promise.all(
      clientEndpoints(plan).map(
        async (at) => [hostAndPort(at), await fetchCertificate(plan, at, name).catch(noAnswer)] as const,
      ),
    );
  },
  judge: (results, { plan }) =>
    results.map(([address, found]) => {
      const { name } = plan.serverCertificate!;
      const remedy = `${commandLine("up")} --stack ${plan.stack}`;
      if ("noAnswer" in found)
        return needing(
          unknown("certificate", `no TLS handshake for ${name} at ${address}: ${found.noAnswer}`, remedy),
          ...plan.containers.flatMap((each) => reaching(each.name)),
        );
      return found.checkHost(name)
        ? pass("certificate", `${address} presents the certificate for ${name}`)
        : fail("certificate", `${address} does not present the certificate for ${name}`, remedy);
    }),
};

/** Rejected files and a near expiry are alerts on the certificate container's metrics. */
export const serverCertificate: RuntimeFeature = { probe: probe as Probe<never> };
