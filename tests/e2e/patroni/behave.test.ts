import { join } from "node:path";
import { beforeAll, expect, test, vi } from "vitest";
import { buildImage, imageOf } from "../../../src/docker/buildImage.ts";
import { engineAt } from "../../../src/docker/engine.ts";
import { JobContainer } from "../../../src/docker/job.ts";
import { type Difference, differences } from "./differences.ts";

// Patroni's own acceptance tests, against the patches. Each feature runs in its own container, with all of its nodes and etcd.

/** The number of scenarios in each feature, slowest feature first. */
const features: Readonly<Record<string, number>> = {
  dcs_failsafe_mode: 11,
  standby_cluster: 6,
  patroni_api: 7,
  basic_replication: 7,
  quorum_commit: 6,
  permanent_slots: 8,
  watchdog: 6,
  priority_failover: 3,
  ignored_slots: 1,
  recovery: 3,
  nostream_node: 3,
  custom_bootstrap: 2,
  cascading_replication: 1,
  citus: 5,
};

type Patches = "all" | "without slot_priority" | "none";

/** As in behave's JSON report. A step that was not run has no result. */
interface Scenario {
  readonly name: string;
  readonly steps: readonly { readonly name: string; readonly result?: { readonly status: string } }[];
}

const unpatched = Boolean(process.env.TEST_UNPATCHED);
const cluster = imageOf({ stack: "catalogue", postgres: 17 });
const image = `${cluster.name}-behave`;
const limits = { memory: 2 * 1024 ** 3, shmSize: 64 * 1024 ** 2 };
/** The weight of four containers, one for each node. */
const cpuShares = 4 * 1024;

vi.setConfig({ maxConcurrency: 2 });

beforeAll(async () => {
  const build = { context: join(import.meta.dirname, "harness"), buildArgs: { CLUSTER_IMAGE: cluster.name } };
  await buildImage(engineAt(), cluster, () => {});
  await buildImage(engineAt(), { name: image, build }, () => {});
});

/** Docker's network `none` has only the loopback interface, but resolves `localhost`. */
const start = () =>
  JobContainer.start({ stack: "patroni", purpose: "behave", image, network: "none", limits, cpuShares });

test("every scenario of Patroni is counted, and every difference names one of them", async () => {
  await using job = await start();
  const report = await job.container.run([...behave("none", []), "--dry-run", "--no-summary", "--format=json"]);
  const found: { location: string; elements: Scenario[] }[] = JSON.parse(report);
  const scenarios = new Map(found.map(({ location, elements }) => [/(\w+)\.feature/.exec(location)![1]!, elements]));
  expect(Object.fromEntries([...scenarios].map(([name, { length }]) => [name, length]))).toEqual(features);
  for (const { feature, scenario, step } of differences) {
    const steps = scenarios.get(feature)?.find(({ name }) => name === scenario)?.steps;
    expect(steps, scenario).toContainEqual(expect.objectContaining(step ? { name: step } : {}));
  }
});

test.concurrent.for(Object.keys(features))("the scenarios of %s pass, or differ as listed", async (feature) => {
  const listed = differences.filter((each) => each.feature === feature && (!unpatched || each.unpatched));
  await checkFeature(feature, unpatched ? "none" : "all", listed);
});

if (!unpatched) {
  test.concurrent("the scenarios of priority_failover pass if `slot_priority` leaves their tag alone", () =>
    checkFeature("priority_failover", "without slot_priority", []));
}

function behave(patches: Patches, listed: readonly Difference[]): string[] {
  return ["env", `PATCHES=${patches}`, `DIFFERENCES=${JSON.stringify(listed)}`, "python3", "-m", "behave"];
}

/** Stops at the first failure, because each scenario continues with the cluster that the previous one has left. */
async function checkFeature(feature: string, patches: Patches, listed: readonly Difference[]): Promise<void> {
  await using job = await start();
  const shell = async (script: string) => (await job.container.exec(["sh", "-c", script])).stdout;
  const options = ["--stop", "--format=json", "--outfile=report.json", "--format=plain", `features/${feature}.feature`];
  const { stdout, stderr } = await job.container.exec([...behave(patches, listed), ...options]);
  const logs = "$(ls features/output/*/patroni_*.log | grep -v _failed/)";
  try {
    const scenarios: readonly Scenario[] = JSON.parse(await shell("cat report.json"))[0].elements;
    const ran = scenarios.filter(({ steps }) => steps.some(({ result }) => result));
    expect(ran.flatMap(failureOf)).toEqual(
      listed.filter(({ step, instead }) => step && !instead).map(({ scenario, step }) => ({ scenario, step })),
    );
    const notRun = listed.filter(({ setup, step }) => !setup && !step).map(({ scenario }) => scenario);
    expect(ran.map(({ name }) => name).filter((name) => notRun.includes(name))).toEqual([]);
    expect(ran.length + notRun.length).toBe(features[feature]);
    expect(stdout + stderr).not.toContain("HOOK-ERROR");
    // A scenario can pass although a patch has raised an exception, in its own thread or in the HA loop.
    expect(await shell(`grep -E -A 30 'Exception in thread|report it as a BUG' /dev/null ${logs}`)).toBe("");
  } catch (error) {
    process.stderr.write(`${stdout}${stderr}${await shell(`tail -n 60 /dev/null ${logs}`)}`);
    throw error;
  }
}

function failureOf({ name, steps }: Scenario): { scenario: string; step: string }[] {
  const failed = steps.find(({ result }) => result?.status !== "passed");
  return failed ? [{ scenario: name, step: failed.name }] : [];
}
