import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { clientScope } from "../../src/model/clusterPlan.ts";
import { Witness } from "../../src/operations/drill/witness.ts";
import type { TestCluster } from "./cluster.ts";
import { query } from "./query.ts";
import { until } from "./until.ts";

export const outputOf = async (cluster: TestCluster, name: string) =>
  (await cluster.pulumi("stack", "output", name, "--show-secrets")).trim();

export async function versionAt(connectionString: string): Promise<number> {
  const [row] = await query(connectionString, "select current_setting('server_version_num')::int / 10000 as version");
  return (row as { version: number }).version;
}

/** The primary of the nodes that clients reach, or of the nodes that subscribe to them. Waits out a failover. */
export function leaderOf(cluster: TestCluster, which: "clients" | "followers" = "clients"): Promise<string> {
  const serving = clientScope(cluster.plan);
  const { nodes } =
    which === "clients" ? serving : cluster.plan.scopes.find(({ replicatesFrom }) => replicatesFrom === serving.name)!;
  return until(() => cluster.primary(nodes).catch(() => undefined), {
    timeout: 60_000,
    onTimeout: () => new Error(`none of ${nodes} is the primary`),
  });
}

/** Runs psql on the primary as an operator would: with event triggers, which the cluster's own sessions turn off. Returns the output. */
export async function psql(cluster: TestCluster, sql: string, ...options: readonly string[]): Promise<string> {
  const command = ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-d", "app", ...options];
  return (await cluster.container(await leaderOf(cluster)).run(command, sql)).trim();
}

export const script = (name: string) =>
  readFileSync(join(import.meta.dirname, "../e2e/upgrade/scripts", `${name}.sql`), "utf8");

/** Runs `work` while clients of the pooler write, and expects no lost row. Returns the errors that they got. */
export async function whileWriting(pooled: string, work: () => Promise<unknown>): Promise<readonly string[]> {
  await using witness = await Witness.start({ connectionString: pooled, pooled: true, clients: 4, rate: 40 });
  await work();
  await witness.awaitAcknowledgement(30_000);
  const { lost, unexpected, errors } = await witness.stop();
  expect({ lost, unexpected }).toEqual({ lost: [], unexpected: [] });
  return Object.keys(errors);
}

/** The output of a command that must refuse. */
export async function refusalOf(cluster: TestCluster, verb: string, ...options: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await cluster.try(verb, ...options);
  expect(exitCode, stdout + stderr).toBe(1);
  return stdout + stderr;
}
