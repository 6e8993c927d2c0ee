import { afterAll, beforeAll, expect, test } from "vitest";
import { imageOf } from "../../../src/docker/buildImage.ts";
import { distributeImage } from "../../../src/docker/distributeImage.ts";
import { engineAt } from "../../../src/docker/engine.ts";
import { TestCluster } from "../../support/cluster.ts";
import { Hosts } from "../../support/hosts.ts";

/** A single node on a single host, managed from that host, gains and loses a second site, and then loses `hosts` again. */
const resources = new AsyncDisposableStack();
let hosts: Hosts;
let cluster: TestCluster;

const declare = (...numbers: number[]) =>
  cluster.configure({
    hosts: numbers.map((each) => ({
      name: `h${each}`,
      address: hosts.address(each),
      docker: hosts.docker(each),
      site: `s${each}`,
    })),
    nodes: numbers.map((each) => ({ name: `pg-${each}`, host: `h${each}` })),
  });
const psql = async (sql: string, ...options: string[]) =>
  (await cluster.run("psql", ...options, "--", "-Atqc", sql)).stdout.trim();
const password = async () => /:(\w+)@/.exec((await cluster.run("url")).stdout)![1];

/** Runs the commands on that host, whose Engine is then the one for a cluster without `hosts`. */
async function manageFrom(number: number): Promise<void> {
  cluster.before = [...hosts.from(number), "env", `DOCKER_HOST=${hosts.docker(number)}`];
  // The simulated hosts reach no registry.
  for (const image of [imageOf(cluster.plan), { ...imageOf(cluster.plan), name: "debian:trixie-slim" }])
    await distributeImage(engineAt(hosts.docker(number)), image, [], () => {});
}

beforeAll(async () => {
  hosts = resources.use(await Hosts.start(2));
  cluster = resources.use(await TestCluster.create({ mode: "async", nodes: [{ name: "pg-1" }] }));
  await manageFrom(1);
  await cluster.up();
  await psql("create table events as select 1");
});
afterAll(() => resources.disposeAsync());

test("a cluster without `hosts` gains a second site, listed first, and keeps its data, its primary and its password", async () => {
  const before = await password();
  declare(2);
  await expect(cluster.up()).rejects.toThrow("Nothing was changed");
  declare(2, 1);
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow("takes two runs of Pulumi");
  await cluster.up();
  expect([await cluster.primary(), await psql("table events", "--read-only"), await password()]).toEqual([
    "pg-1",
    "1",
    before,
  ]);
  expect((await cluster.run("status")).stdout).toContain("Pulumi's state is in files on the primary site");
});

test("the primary site cannot be removed until the printed switchover has run", async () => {
  declare(2);
  const { stderr } = await cluster.try("up", "--yes");
  declare(2, 1);
  await cluster.paste(/and first: (.*)/.exec(stderr)![1]!);
  const { State } = (await cluster.container("pg-2").inspect())!;
  declare(2);
  await cluster.up();
  expect((await cluster.container("pg-2").inspect())!.State.StartedAt).toBe(State.StartedAt);
  await psql("insert into events values (2)");
  await expect
    .poll(() => psql("select count(*) from pg_replication_slots where slot_name = 'pg_1'"), { timeout: 30_000 })
    .toBe("0");
});

test("a site that is added again with its old data becomes the standby, without a restart of the primary", async () => {
  const started = await psql("select pg_postmaster_start_time()");
  declare(1, 2);
  await cluster.up();
  expect([await psql("select pg_postmaster_start_time()"), await psql("table events", "--read-only")]).toEqual([
    started,
    "1\n2",
  ]);
});

test("a cluster that loses `hosts` keeps its data and its password", async () => {
  const before = await password();
  await manageFrom(2);
  cluster.configure({ hosts: undefined, nodes: [{ name: "pg-2" }] });
  await cluster.up();
  await psql("insert into events values (3)");
  expect([await psql("table events"), await password()]).toEqual(["1\n2\n3", before]);
});
