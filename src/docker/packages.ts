import type { ClusterPlan } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";
import { shellQuote } from "../util/commandLine.ts";
import { dayMs } from "../util/units.ts";
import { containerOf } from "./clusterContainers.ts";
import { ignoreUnreachableHost } from "./container.ts";
import { proxyVariables } from "./dockerConfig.ts";
import { engineAddressOf } from "./engine.ts";
import { JobContainer } from "./job.ts";

/** The age of the packages in a cluster's image, and the updates that Debian has for them. Cached as JSON. */
export interface Packages {
  /** Id of the image. */
  readonly image: string;
  /** When the packages were installed, and when apt was last queried, in milliseconds since the epoch. */
  readonly installedAt: number;
  readonly askedAt: number;
  /** PostgreSQL's version: `17.11`. */
  readonly postgres: string;
  /** Available updates; undefined if apt could not be queried. `since`: the release time, in milliseconds since the epoch. */
  readonly newer?: readonly { readonly name: string; readonly version: string; readonly since: number }[];
}

const installedScript = `date -r /var/lib/dpkg/status +%s
postgres --version | sed 's/[^0-9]*\\([0-9.]*\\).*/\\1/'`;

/** Reads proxy variables from stdin, and gives up quickly without a network. Not every mirror sends Last-Modified. */
const updatesScript = `eval "$(cat)"
options='-qq -o APT::Sandbox::User=root -o Acquire::http::Timeout=5 -o Acquire::Retries=0'
timeout 60 apt-get $options --error-on=any update > /dev/null 2>&1 || exit 0
echo asked
apt-get $options --print-uris dist-upgrade | tr -d "'" | while read -r uri file rest; do
  echo "$file $(date -d "$(curl -sIL -m 5 "$uri" | sed -n 's/^last-modified: *//Ip' | tail -1)" +%s)"
done`;

/**
 * Reads the packages of the cluster's image; undefined if no node is running. With `queryApt`, a job container also
 * lists the available updates, unless that was attempted within the last day. `cached`: the previous result.
 */
export async function readImagePackages(
  plan: ClusterPlan,
  cached: Packages | undefined,
  queryApt: boolean,
): Promise<Packages | undefined> {
  const containers = plan.nodes.map(({ name }) => containerOf(plan, name));
  const states = await Promise.all(containers.map((each) => each.inspect().catch(ignoreUnreachableHost)));
  const index = states.findIndex((state) => state?.State.Running);
  if (index === -1) return undefined;
  const image = states[index]!.Image;
  const now = Date.now();
  if (cached?.image === image && (!queryApt || now - cached.askedAt < dayMs)) return cached;
  if (!queryApt) return parsePackageReport(image, await containers[index]!.run(["sh", "-c", installedScript]), 0);
  const jobOptions = { stack: plan.stack, purpose: "packages", image, network: "bridge", chown: true };
  const { engine } = containers[index]!;
  const proxies = Object.entries(proxyVariables(engineAddressOf(engine)));
  const exports = proxies.map(([name, value]) => `export ${name}=${shellQuote(value)}\n`).join("");
  await using job = await JobContainer.start(jobOptions, engine);
  const output = await job.container.run(["sh", "-c", `${installedScript}\n${updatesScript}`], exports);
  return parsePackageReport(image, output, now, cached);
}

/** Writes the result of an update check to each node's data volume, where the image's metrics exporter reads it. */
export async function recordUpdateCheck(plan: ClusterPlan, { askedAt, newer }: Packages): Promise<void> {
  if (newer === undefined) return;
  const newerSince = newer.length === 0 ? null : Math.min(...newer.map(({ since }) => since)) / 1000;
  const text = JSON.stringify({ askedAt: askedAt / 1000, newerSince });
  const file = `${paths.dataVolume}/packages.json`;
  const write = ["sh", "-c", `cat > ${file}.new && sync ${file}.new && mv ${file}.new ${file}`];
  await Promise.allSettled(plan.nodes.map(({ name }) => containerOf(plan, name).run(write, text)));
}

/** Parses the scripts' output. An update that `cached` already lists keeps its earlier date. */
export function parsePackageReport(image: string, output: string, askedAt: number, cached?: Packages): Packages {
  const [installedSeconds, postgres = "", aptSucceeded, ...lines] = output.trimEnd().split("\n");
  const newer = lines.map((line) => {
    const [, name = "", version = "", since] = /^([^_]+)_([^_]+)_\S+ (\d*)$/.exec(line) ?? [];
    const knownSince = cached?.image === image && cached.newer?.find((each) => each.name === name)?.since;
    return {
      name,
      version: decodeURIComponent(version).replace(/^\d+:/, ""),
      since: Math.min(Number(since) * 1000, knownSince || askedAt),
    };
  });
  return { image, installedAt: Number(installedSeconds) * 1000, askedAt, postgres, ...(aptSucceeded && { newer }) };
}
