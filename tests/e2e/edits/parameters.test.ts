import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { edit, untouched } from "../../support/edit.ts";

/** Each kind of change to parameters and modes, while clients write. No acknowledged row is lost. */

async function setting(node: string, name: string): Promise<string> {
  const [row] = await cluster.sql<{ value: string }>(node, `select current_setting('${name}') as value`);
  return row!.value;
}

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("quorum");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("an `up` without an edit changes nothing, and neither does a refresh", async () => {
  const first = await cluster.up(); // skips Pulumi
  expect(first.stdout).toMatch(
    /^Nothing was edited since the last `up`\.\s+Resources:\s+\d+ unchanged[\s\S]*replication works/m,
  );
  const { stdout } = await cluster.up("--refresh");
  expect(stdout).toContain(first.stdout.match(/Resources:\s+\d+ unchanged/)![0]);
  expect(stdout).not.toContain("warning");
  expect((await cluster.run("preview")).stdout).toMatch(/nothing changes: \d\d resources stay as they are\n\nnow:/);
});

describe("parameters", () => {
  test("that need a reload change without a failed transaction", async () => {
    expect(await edit(cluster, { parameters: { work_mem: "8MB" } })).toMatchObject(untouched);
    for (const node of ["pg-1", "pg-2", "pg-3"]) expect(await setting(node, "work_mem")).toBe("8MB");
  });

  test("that a node declares for itself stay as they are when those of all nodes change", async () => {
    const nodes = [{ name: "pg-1" }, { name: "pg-2" }, { name: "pg-3" }];
    const own = nodes.map((node) => (node.name === "pg-2" ? { ...node, parameters: { work_mem: "12MB" } } : node));
    cluster.configure({ nodes: own });
    await cluster.up();
    cluster.configure({ parameters: { work_mem: "9MB" } });
    await cluster.up();
    expect([await setting("pg-1", "work_mem"), await setting("pg-2", "work_mem")]).toEqual(["9MB", "12MB"]);
    cluster.configure({ nodes });
  });

  test("that need a restart can be raised, and lowered to the default by deleting the line", async () => {
    expect(await edit(cluster, { parameters: { max_connections: 120 } })).toMatchObject({ lost: [] });
    for (const node of ["pg-1", "pg-2", "pg-3"]) expect(await setting(node, "max_connections")).toBe("120");
    expect(await edit(cluster, { parameters: undefined })).toMatchObject({ lost: [] });
    for (const node of ["pg-1", "pg-2", "pg-3"]) expect(await setting(node, "max_connections")).toBe("100");
  });

  test("that are lowered reach a lagging standby, which is restarted only after it has replayed the change", async () => {
    // Patroni would undo pg_wal_replay_pause().
    const signalReplay = (signal: string) => cluster.shell("pg-2", `pkill -${signal} -f '^postgres: .*startup'`);
    await signalReplay("STOP");
    cluster.configure({ parameters: { max_connections: 90 } });
    const resume = () => signalReplay("CONT");
    const { exitCode, stdout } = await cluster.disturb("pg-2: waiting for WAL replay", resume, "up", "--yes");
    expect(exitCode, stdout).toBe(0);
    expect(await setting("pg-2", "max_connections")).toBe("90");
  });

  test("that PostgreSQL refuses never reach the cluster", async () => {
    cluster.configure({ parameters: { shared_preload_libraries: "no_such_library" } });
    const { exitCode, stdout } = await cluster.try("up", "--yes");
    expect(exitCode).not.toBe(0);
    expect(stdout).toMatch(/PostgreSQL refuses[\s\S]*no_such_library/);
    expect(await setting("pg-1", "shared_preload_libraries")).toBe("");
    cluster.configure({ parameters: { max_connections: 90 } });
    await cluster.up(); // the hooks run again after a failed edit, even if that edit is reverted
  });
});

test("a refused edit changes nothing", async () => {
  const { nodes } = cluster.plan;
  cluster.configure({ nodes: ["a", "b", "c"].map((name) => ({ name })) });
  const { exitCode, stderr } = await cluster.try("up", "--yes");
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining("all current nodes would be removed")]);
  cluster.configure({ nodes: nodes.map(({ name }) => ({ name })) });
  await cluster.pulumi("config", "set", "--secret", "backupPassphrase", "late");
  expect((await cluster.try("up", "--yes")).stderr).toMatch(
    /refuses this:[\s\S]*the encryption of an existing repository cannot be changed/,
  );
  await cluster.pulumi("config", "rm", "backupPassphrase");
  expect((await cluster.up("--expect-no-changes")).stdout).toMatch(/Resources:\s+\d+ unchanged/);
});
