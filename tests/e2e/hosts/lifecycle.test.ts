import { renameSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { engineAt } from "../../../src/docker/engine.ts";
import { stackConfigPath } from "../../../src/model/clusterSpec.ts";
import { paths } from "../../../src/model/paths.ts";
import { TestCluster } from "../../support/cluster.ts";
import { Hosts } from "../../support/hosts.ts";
import { until } from "../../support/until.ts";

/** One cluster over three simulated hosts, and a fourth that comes later. */
describe("several hosts", () => {
  let hosts: Hosts;
  let cluster: TestCluster;
  const names = ["a", "b", "c", "d"];
  const declared = (numbers: readonly number[]) =>
    numbers.map((number) => ({
      name: names[number - 1],
      address: hosts.address(number),
      docker: hosts.docker(number),
    }));
  const nodes = ["a", "b", "c"].map((host, index) => ({ name: `pg-${index + 1}`, host }));

  beforeAll(async () => {
    hosts = await Hosts.start(3);
    const pooling = { port: 5444 };
    cluster = await TestCluster.create({ mode: "quorum", port: 5440, pooling, hosts: declared([1, 2, 3]), nodes });
    cluster.before = hosts.fromOutside;
    await cluster.start();
  });
  afterAll(async () => {
    await cluster?.[Symbol.asyncDispose]();
    hosts?.[Symbol.dispose]();
  });

  const stateOf = async () => JSON.parse((await cluster.try("status", "--json")).stdout);
  const hostOf = (node: string) => names.indexOf(cluster.plan.nodes.find(({ name }) => name === node)!.host!) + 1;
  const healthy = async () => ((await stateOf()).health === "healthy" ? true : undefined);
  const becomesHealthy = () =>
    until(healthy, { timeout: 180_000, onTimeout: () => new Error("the cluster does not become healthy") });

  /** Runs etcdctl in the arbiter of a host. */
  const etcdctl = (host: string, command: string) => {
    const own = `--cacert=${paths.ca} --cert=${paths.certificate} --key=${paths.certificate}`;
    return cluster.shell(`arbiter-${host}`, `etcdctl ${own} ${command}`);
  };

  /** Makes the etcd member on `host` the Raft leader. */
  async function moveEtcdLeader(host: string): Promise<void> {
    const lines = (await etcdctl(host, "endpoint status --cluster")).trim().split("\n");
    const members = lines.map((line) => line.split(", "));
    const [, id, , , isLeader] = members.find(([url]) =>
      url!.includes(`//${hosts.address(names.indexOf(host) + 1)}:`),
    )!;
    const all = members.map(([url]) => url).join();
    if (isLeader !== "true") await etcdctl(host, `--endpoints=${all} move-leader ${id}`);
  }

  test("all containers on the primary's host die: a standby is promoted, and no acknowledged row is lost", async () => {
    const { stdout } = await cluster.run("drill", "--scenario", "host", "--json");
    expect(JSON.parse(stdout)).toMatchObject({ ok: true, account: { lost: [] } });
  });

  test("Docker on the primary's host is unreachable: `status` reports the cluster as degraded, not down", async () => {
    const primary = await cluster.primary();
    hosts.engine(hostOf(primary), "away");
    try {
      const { health, down, faults, members } = await stateOf();
      expect({ health, down }).toEqual({ health: "degraded", down: [] });
      expect(faults.map(({ check }: { check: string }) => check)).toEqual(["host"]);
      const member = members.find(({ name }: { name: string }) => name === primary);
      expect(member).toMatchObject({ role: "primary", state: "unknown" });
    } finally {
      hosts.engine(hostOf(primary), "there");
    }
  });

  test("one host's pool is stalled: `status` names it, although the other pools accept clients", async () => {
    await cluster.shell("pool-b", "pkill -STOP -x pgbouncer");
    try {
      const { health, faults } = await stateOf();
      expect(health).toBe("degraded");
      expect(faults).toContainEqual(expect.objectContaining({ check: "clients", node: "pool-b" }));
    } finally {
      await cluster.shell("pool-b", "pkill -CONT -x pgbouncer");
    }
  });

  /**
   * Only by chance does a deposed Raft leader get the request to renew the primary's lease, and refuse it. How Patroni handles that
   * is tested in tests/image/test_patches.py.
   */
  test("etcd's Raft leader stalls for a moment: the primary keeps running", async () => {
    const primary = await cluster.primary();
    const host = names[hostOf(primary) - 1]!;
    const term = () => cluster.sql(primary, "select pg_is_in_recovery(), pg_postmaster_start_time()::text");
    const before = await term();
    const { handle } = cluster.container(`arbiter-${host}`);
    for (const milliseconds of [1000, 1250, 1500, 1750, 2000, 5000]) {
      await moveEtcdLeader(host);
      await handle.pause();
      await delay(milliseconds); // the other members elect after 1 to 2 s, and requests time out after 1 s
      await handle.unpause();
    }
    await cluster.run("verify");
    expect(await term()).toEqual(before);
  });

  test("the primary's host loses power: writes continue, and `up` updates the other hosts", async () => {
    const dead = hostOf(await cluster.primary());
    hosts.kill(dead);
    const findPrimary = () => cluster.primary().catch(() => undefined);
    const primary = await until(findPrimary, { timeout: 60_000, onTimeout: () => new Error("no standby is promoted") });
    await cluster.sql(primary, "create table t as select 1 as id", "app");
    const state = await stateOf();
    expect(state.health).toBe("degraded");
    expect(state.faults[0]).toMatchObject({ check: "host", node: names[dead - 1] });
    cluster.configure({ parameters: { work_mem: "8MB" } });
    const { stdout, stderr } = await cluster.try("up", "--yes");
    expect(`${stdout}${stderr}`).toContain(`Host ${names[dead - 1]} is unreachable`);
    expect(await cluster.sql(primary, "show work_mem")).toEqual([{ work_mem: "8MB" }]);
    cluster.configure({ parameters: { work_mem: "16MB" } });
    const first = await cluster.pulumi("up", "--yes", "--refresh=false").then(() => "succeeded", String);
    expect.soft(first).toContain("failed to connect to any docker daemon");
    const options = /To update the others: pulumi up (.+)/.exec(first)![1]!.replaceAll("'", "").trim().split(" ");
    const failure = await cluster.pulumi("up", "--yes", "--skip-preview", ...options).then(() => "succeeded", String);
    // Soft, so that the host is booted again for the next tests.
    expect.soft(failure, failure).toContain("The cluster is not verified");
    expect.soft(await cluster.sql(primary, "show work_mem")).toEqual([{ work_mem: "16MB" }]);
    await hosts.boot(dead);
    const faults = async () => (await stateOf()).faults.filter(({ ok }: { ok: boolean }) => !ok);
    const postponed = { check: "files", detail: expect.stringContaining("has an older configuration") };
    await expect.poll(faults, { timeout: 180_000, interval: 2_000 }).toMatchObject([postponed]);
    await cluster.up();
    await becomesHealthy();
  });

  test("a host comes back with a new disk: `up` rebuilds it, and `status` reports only the backups that it had", async () => {
    // Host c has pg-3 and the repository. The elections before this test may have promoted any node.
    if ((await cluster.primary()) === "pg-3") await cluster.run("switchover", "--to", "pg-1");
    await cluster.run("backup");
    hosts.kill(3);
    hosts.replaceDisk(3);
    await hosts.boot(3);
    await cluster.up();
    const failures = (await stateOf()).faults.filter(({ ok }: { ok: boolean }) => !ok);
    expect(failures).toMatchObject([{ check: "backup", detail: expect.stringContaining("have vanished") }]);
    await cluster.paste(/npm run backup .* --accept-loss/.exec(failures[0].remedy)![0]);
    expect((await stateOf()).health).toBe("healthy");
  });

  test("without a stack file, as for a program, `status` finds the cluster on any of its hosts", async () => {
    const file = join(cluster.directory, stackConfigPath(cluster.name));
    renameSync(file, `${file}.away`);
    cluster.before = [...hosts.fromOutside, "env", `DOCKER_HOST=${hosts.docker(2)}`];
    try {
      expect((await cluster.run("status")).stdout).toMatch(/pg-1.*pg-3.*healthy/s);
    } finally {
      cluster.before = hosts.fromOutside;
      renameSync(`${file}.away`, file);
    }
  });

  test("a backup is restored as a second stack on the same hosts, whose `destroy` leaves no volume", async () => {
    const copy = `${cluster.name}-copy`;
    await cluster.run("restore", "--as", copy);
    expect((await cluster.run("status", "--stack", copy)).stdout).toContain("healthy");
    await cluster.run("destroy", "--stack", copy, "--delete-data", "--yes");
    const volumes = [1, 2, 3].map(async (host) => (await engineAt(hosts.docker(host)).listVolumes()).Volumes);
    const names = (await Promise.all(volumes)).flat().map(({ Name }) => Name);
    expect(names.filter((name) => name.startsWith(copy))).toEqual([]);
  });

  test("a host is added, a node moves there, and a permanently lost host is removed", async () => {
    await hosts.boot(4);
    if ((await cluster.primary()) !== "pg-3") await cluster.run("switchover", "--to", "pg-3");
    const moved = [nodes[0], nodes[1], { name: "pg-3", host: "d" }];
    cluster.configure({ hosts: declared([1, 2, 3, 4]), nodes: moved, backups: { host: "a" } });
    await cluster.up();
    hosts.kill(3);
    cluster.configure({ hosts: declared([1, 2, 4]) });
    await cluster.up();
    const listed = await etcdctl("a", "member list");
    expect(listed.match(/arbiter-\w/g)!.sort()).toEqual(["arbiter-a", "arbiter-b", "arbiter-d"]);
    expect(await cluster.sql("pg-3", "select id from t", "app")).toEqual([{ id: 1 }]);
  });

  test("point-in-time recovery works with the backups on another host than the data", async () => {
    await cluster.run("backup");
    await cluster.sql(await cluster.primary(), "select pg_create_restore_point('before')");
    await cluster.sql(await cluster.primary(), "drop table t", "app");
    await cluster.run("restore", "--in-place", "--yes", "--to", "before");
    expect(await cluster.sql(await cluster.primary(), "select id from t", "app")).toEqual([{ id: 1 }]);
  });

  test("a node replaces another node on the same host, and gets its ports", async () => {
    const [first, second, last] = cluster.plan.nodes.map(({ name, host }) => ({ name, host }));
    cluster.configure({ nodes: [first, second, { name: "pg-9", host: last!.host }] });
    await cluster.up();
    expect((await stateOf()).health).toBe("healthy");
  });

  test("all hosts get other addresses while they run: `up` recreates their containers", async () => {
    await cluster.sql(await cluster.primary(), "create table moved as select 1 as id", "app");
    const numbers = cluster.plan.hosts.map(({ name }) => names.indexOf(name!) + 1);
    hosts.moveTo("10.93.0");
    cluster.configure({ hosts: declared(numbers) });
    await cluster.up();
    expect((await stateOf()).health).toBe("healthy");
    expect(await cluster.sql(await cluster.primary(), "select id from moved", "app")).toEqual([{ id: 1 }]);
  });
});
