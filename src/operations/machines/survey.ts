import { drainedError, findPingError } from "../../docker/clusterContainers.ts";
import { engineAt } from "../../docker/engine.ts";
import { sshArgs } from "../../docker/ssh.ts";
import { allHosts, nameOnHost, splitHostKey } from "../../model/addresses.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import type { HostSpec } from "../../model/clusterSpec.ts";
import { labels } from "../../model/labels.ts";
import { type RecordedResource, resourceNameOf } from "../../pulumi/state.ts";
import { runCommand } from "../../util/subprocess.ts";
import { until } from "../../util/until.ts";
import { UserError, userMessage } from "../../util/userError.ts";

/** The machine behind one of a program's `hosts`. */
export interface Machine {
  readonly host: string;
  /** Rises whenever the host's Docker resources have to be recreated. Undefined if a preview cannot tell. */
  readonly generation: number | undefined;
  /** Whether the host had another machine before. */
  readonly isReplaced: boolean;
}

interface SurveyOptions {
  readonly resources: readonly RecordedResource[];
  readonly prefix: string;
  /** The hosts whose addresses are not known yet. */
  readonly unknown: readonly string[];
  /** What to do about a new machine that does not answer. With `leave`, a guard refuses it. */
  readonly onUnreachable: "wait" | "postpone" | "leave";
  say(line: string): void;
}

/** Compares the machines with what their hooks in Pulumi's state have recorded: see ADR 0101. */
export const surveyMachines = (plan: ClusterPlan, options: SurveyOptions): Promise<Machine[]> =>
  Promise.all(allHosts(plan).map(async (host) => ({ host: host.name!, ...(await survey(plan, host, options)) })));

async function survey(plan: ClusterPlan, host: HostSpec, options: SurveyOptions): Promise<Omit<Machine, "host">> {
  const { resources, prefix, unknown, onUnreachable, say } = options;
  const find = (base: string) => resources.find(({ urn }) => resourceNameOf(urn) === prefix + nameOnHost(base, host));
  const [hook, provider] = [find("machine"), find("host")];
  const undecided = { generation: undefined, isReplaced: provider !== undefined };
  if (unknown.includes(host.name!)) return undecided;
  const recorded = hook?.inputs?.environment?.DOCKER_HOST ?? provider?.inputs?.host;
  const hasMoved = !recorded || splitHostKey(recorded).url !== splitHostKey(host.docker!).url;
  const isNew = hasMoved || hook?.pendingReplacement;
  if (isNew && onUnreachable === "wait") await awaitMachine(host, say);
  const engine = engineAt(host.docker);
  const same = { generation: Number(hook?.inputs?.triggers?.[0] ?? 0), isReplaced: false };
  if (await findPingError(engine)) return isNew && onUnreachable === "postpone" ? undecided : same;
  const volumes = (await engine.listVolumes({ filters: { label: [`${labels.stack}=${plan.stack}`] } })).Volumes ?? [];
  if (!hook || volumes.some(({ Name }) => Name === plan.configVolume)) return same;
  return { generation: same.generation + 1, isReplaced: hasMoved || volumes.length === 0 };
}

const bootTimeout = "POSTGRES_CLUSTER_BOOT_TIMEOUT";

/** A provider reports a machine before sshd runs there, and cloud-init installs Docker later still. */
async function awaitMachine({ name, docker, address }: HostSpec, say: (line: string) => void): Promise<void> {
  const seconds = Number(process.env[bootTimeout]) || 600;
  const { url, hostKey } = splitHostKey(docker!);
  const start = performance.now();
  let [reason, reportedAt] = ["", -Infinity];
  const answers = async () => {
    const error = (await findPingError(engineAt(docker))) ?? (await findMissingAddress(docker!, address));
    if (error === undefined || error === drainedError) return true;
    const isKeyRefused = error.includes("Host key verification failed");
    if (isKeyRefused && !hostKey)
      throw new UserError(`ssh does not know the key of host ${name}. Set its \`hostKey\`, or log in once: ssh ${url}`);
    reason = error.split("\n").at(-1)!;
    if (isKeyRefused) reason = "it presents another key than `hostKey`";
    else if (url.startsWith("ssh:") && /socket hang up|ECONNRESET|EPIPE/.test(error))
      reason = "ssh works, but Docker is not running, or this user may not use it";
    const elapsed = Math.round((performance.now() - start) / 1000);
    if (elapsed < reportedAt + 15) return undefined;
    reportedAt = elapsed;
    say(`Waiting for host ${name} (${elapsed} of ${seconds} s): ${reason}`);
    return undefined;
  };
  const onTimeout = () =>
    new UserError(`Host ${name} (${url}) was not ready within ${seconds} s: ${reason}
Check its firewall and its console, and run \`pulumi up\` again. To wait longer, set ${bootTimeout} (in seconds).`);
  await until(answers, { timeout: 1000 * seconds, interval: 1000, onTimeout });
}

/** A private network is attached while the machine boots, which then sometimes misses it. Docker may publish ports on it regardless. */
async function findMissingAddress(docker: string, address: string): Promise<string | undefined> {
  if (!docker.startsWith("ssh://")) return undefined;
  return runCommand("ssh", sshArgs(docker, "cat /proc/net/fib_trie"), { timeout: 15_000 }).then(
    (routes) =>
      routes.includes(`-- ${address}\n`)
        ? undefined
        : `no network interface has its \`address\`, ${address}. If that persists, reboot the machine`,
    userMessage,
  );
}
