import { X509Certificate } from "node:crypto";
import { listForeignContainers } from "../../docker/clusterContainers.ts";
import { Container, ignoreNotRunning } from "../../docker/container.ts";
import { engineAt } from "../../docker/engine.ts";
import type { JobContainer } from "../../docker/job.ts";
import { Shell } from "../../docker/shell.ts";
import type { HostSpec } from "../../model/clusterSpec.ts";
import { paths } from "../../model/paths.ts";
import type { RecordedResource } from "../../pulumi/state.ts";
import { commandLine } from "../../util/commandLine.ts";
import { requireEnv } from "../../util/environment.ts";
import { say } from "../../util/progress.ts";
import { formatSpan } from "../../util/units.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";

/** The TLS files that are about to be installed, as PEM. */
interface Tls {
  readonly authorities: string;
  /** Includes the chain and the private key. */
  readonly certificate: string;
}

/** `up` waits for a certificate to become valid if this machine's clock is ahead by at most this much. */
const maxClockSkewMs = 60_000;

/**
 * Throws a UserError rather than replace a working certificate with one that the containers would reject. Verifies it
 * in a container, by the cluster's clock: a certificate is valid from its creation, by the clock of the machine that
 * created it.
 */
export async function refuseInvalidCertificate(job: JobContainer, stack: string, tls: Tls): Promise<void> {
  const all = [...splitCertificates(tls.authorities), ...splitCertificates(tls.certificate)];
  const validFrom = Math.max(...all.map((pem) => Date.parse(new X509Certificate(pem).validFrom)));
  let reported = false;
  const accepted = async () => {
    const error = await verifyCertificate(job, tls.authorities, tls.certificate);
    if (error === undefined) return true;
    if (!error.includes("not yet valid")) {
      throw new UserError(`The new certificate fails verification, so it was not installed:\n${error}`);
    }
    const skewMs = validFrom - Number(await job.run(["date", "+%s%3N"]));
    if (skewMs > maxClockSkewMs) throw new UserError(describeClockSkew(stack, skewMs));
    const wait = `waiting ${formatSpan(skewMs)} for the new certificate to become valid: this machine's clock is ahead of the cluster's`;
    if (!reported) say(wait);
    reported = true;
    return undefined;
  };
  await until(accepted, {
    timeout: 2 * maxClockSkewMs,
    interval: 500,
    onTimeout: () => new UserError(describeClockSkew(stack, maxClockSkewMs)),
  });
}

const describeClockSkew = (stack: string, skewMs: number): string =>
  `This machine's clock is ${formatSpan(Math.round(skewMs / 60_000) * 60_000)} ahead of the cluster's, or was when it created the new certificate, which is not valid there yet.
The certificate was not installed, and running containers keep the previous one. Correct the clock, then: ${commandLine("up")} --stack ${stack}`;

/**
 * Throws a UserError if applications in the cluster's network trust the current certificate but would reject the new
 * one, because they only have the CA that is being retired. A bind-mounted file keeps its old content if the file on
 * the host was replaced.
 */
export async function refuseUntrustedCertificate(
  job: JobContainer,
  stack: string,
  { certificate }: Tls,
): Promise<void> {
  const current = await job.run(["sh", "-c", `cat ${paths.certificate} 2>&-; true`]);
  if (!current) return;
  const hosts: readonly HostSpec[] = JSON.parse(requireEnv("HOSTS"));
  const host = hosts.find(({ name }) => name === process.env.HOST);
  const wouldLoseAccess = async (caBundle: string) => {
    const [before, after] = [current, certificate].map((each) =>
      verifyCertificate(job, caBundle, each, "-no_check_time"),
    );
    return (await before) === undefined && (await after) !== undefined;
  };
  const perContainer = (await listForeignContainers(stack, engineAt())).map(async ({ name }) => {
    const container = new Container(name, engineAt(), host);
    const files = await readCaFiles(container, stack);
    const remedies = files.map(async ({ path, isMounted, text }) => {
      if (!(await wouldLoseAccess(text))) return [];
      return isMounted
        ? container.dockerCommand("restart")
        : `copy the new ca.crt to ${path} in ${name}, and restart that container`;
    });
    return (await Promise.all(remedies)).flat();
  });
  const remedies = (await Promise.all(perContainer)).flat().sort();
  if (remedies.length === 0) return;
  throw new UserError(
    `Applications in the cluster's network trust only the previous CA, and could no longer connect. Nothing was rolled out. First:
${remedies.map((line) => `  ${line}`).join("\n")}
Then: ${commandLine("up")} --stack ${stack}`,
  );
}

/** Reads a container's CA files: at the documented path, and wherever the stack's ca.crt is mounted. */
async function readCaFiles(container: Container, stack: string) {
  const mounts = (await container.inspect())?.Mounts ?? [];
  const mounted = mounts.filter(({ Source }) => Source.endsWith(`/${stack}/ca.crt`)).map((each) => each.Destination);
  const files = [...new Set([...mounted, paths.clientCa])].map(async (path) => {
    const isMounted = mounted.includes(path);
    // Undefined if the image has no `cat`; empty if the file does not exist.
    const text = (await container.exec(["cat", path]).catch(ignoreNotRunning))?.stdout;
    if (text === undefined && isMounted) say(`${container.name}: cannot check whether ${path} has the current CA`);
    return text ? [{ path, isMounted, text }] : [];
  });
  return (await Promise.all(files)).flat();
}

/** OpenSSL's reason why a client that trusts `caBundle` would reject the certificate; undefined if it would accept it. */
async function verifyCertificate(
  job: JobContainer,
  caBundle: string,
  certificate: string,
  options = "",
): Promise<string | undefined> {
  const script = `openssl verify ${options} -CAfile <(printf '%s\\n' "$1") -untrusted <(printf '%s\\n' "$2") <(printf '%s\\n' "$2") 2>&1`;
  const chain = splitCertificates(certificate).join("\n"); // the key is not needed
  const { exitCode, stdout } = await Shell.in(job.container).run(script, caBundle, chain);
  return exitCode === 0 ? undefined : stdout.trim();
}

export const splitCertificates = (text: string): readonly string[] =>
  text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];

/**
 * The URNs of the certificates to recreate although nothing was edited: those that are due for renewal,
 * which not every version of the tls plugin detects, and those that are not valid yet because a clock was ahead when
 * they were created.
 */
export const certificatesToRenew = (resources: readonly RecordedResource[], now = Date.now()): readonly string[] =>
  resources.flatMap(({ urn, outputs, delete: isReplaced }) => {
    const { validityStartTime: start, validityEndTime: end, earlyRenewalHours = 0 } = outputs ?? {};
    if (isReplaced || start === undefined || end === undefined) return [];
    return Date.parse(start) > now || Date.parse(end) - earlyRenewalHours * 3_600_000 <= now ? [urn] : [];
  });
