import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { paths } from "../../../src/model/paths.ts";
import { projectDir } from "../../../src/util/project.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";

/** `allow` and `directPort`, on simulated hosts: only there do clients have addresses of their own. */
let site: ClusterOnHosts;
let cluster: TestCluster;
/** Two addresses of the machine outside. Commands run from the first. */
let [operator, stranger] = ["", ""];

const ports = { port: 5440, readOnlyPort: 5441, pool: 5444, readPool: 5445, direct: 5450, internal: 7404 };

async function outside(...command: string[]): Promise<string> {
  const [program, ...args] = [...site.hosts.fromOutside, ...command];
  return (await promisify(execFile)(program!, args)).stdout;
}

async function queryFrom(address: string, port: number, sql = "select 'admitted'"): Promise<string> {
  const url = (await cluster.connectionString()).replace(/@[^/]+/, `@${site.hosts.address(1)}:${port}`);
  return outside(process.execPath, `${projectDir}/tests/support/queryFrom.ts`, address, url, sql);
}

/** The names of the ports at which a client with this address can log in. */
async function openTo(address: string): Promise<string[]> {
  const results = await Promise.all(Object.values(ports).map((port) => queryFrom(address, port)));
  return Object.keys(ports).filter((_, index) => results[index] === "admitted");
}

beforeAll(async () => {
  const pooling = { port: ports.pool, readOnlyPort: ports.readPool };
  site = await ClusterOnHosts.start(3, 2, { pooling, tuning: "auto", maxLag: "1min", backups: { enabled: false } });
  cluster = site.cluster;
  [operator, stranger] = [site.hosts.address(250), site.hosts.address(99)];
  await outside("ip", "addr", "add", `${stranger}/24`, "dev", "eth0");
});
afterAll(() => site?.[Symbol.asyncDispose]());

test("`allow` closes every port to other addresses, without an error for allowed clients", async () => {
  expect(await openTo(stranger)).toEqual(["port", "readOnlyPort", "pool", "readPool", "internal"]);
  await using clients = await site.clientsOutside({ clients: 3, rate: 10 });
  cluster.configure({ allow: [operator] });
  await cluster.up();
  expect(await clients.account()).toMatchObject({ ok: true, refused: 0, indeterminate: { absent: 0, present: 0 } });
  expect(await openTo(stranger)).toEqual([]);
  expect(await openTo(operator)).toEqual(["port", "readOnlyPort", "pool", "readPool"]);
});

test("`status` counts refused connections, and the proxy's log has each session's client address", async () => {
  expect((await cluster.run("status")).stdout).toContain(
    `6 connections refused in the last 10 min: 5 from ${stranger}, 1 from ${operator}`,
  );
  // One of the two nodes is on another host than the proxy. Within a host, Docker changes the source port.
  const port = (await site.awaitReplication()) === 1 ? ports.readOnlyPort : ports.port;
  const seen = await queryFrom(operator, port, "select inet_client_port()");
  const { stdout, stderr } = await cluster.run("logs", "proxy-h1");
  expect(stdout + stderr).toMatch(new RegExp(`client ${operator}:\\d+ accepted .* pg-2 sees [\\d.]+:${seen}\\n`));
});

test("direct ports obey `allow`, and libpq finds the primary among them, also after a failover", async () => {
  cluster.configure({
    nodes: [1, 2].map((host) => ({ name: `pg-${host}`, host: `h${host}`, directPort: ports.direct })),
  });
  await cluster.up();
  expect(await openTo(stranger)).toEqual([]);
  expect(await openTo(operator)).toContain("direct");
  const reached = async (...options: string[]) => {
    const url = (await cluster.run("url", "--direct", "--container", ...options)).stdout
      .trim()
      .replace(paths.clientCa, paths.ca);
    return (await cluster.container("proxy-h3").run(["psql", "-XAtc", "show postgres_cluster.node", url])).trim();
  };
  const before = await site.awaitReplication();
  expect([await reached(), await reached("--read-only")]).toEqual([`pg-${before}`, `pg-${3 - before}`]);
  const { stdout } = await cluster.run("drill", "--direct", "--rate", "20", "--json");
  expect(JSON.parse(stdout).account.errors).toHaveProperty(["connected to a standby"]); // which the proxy never lets happen
  expect(await reached()).toBe(`pg-${3 - before}`);
});

const containerIds = (...names: readonly string[]) =>
  Promise.all(names.map(async (name) => (await cluster.container(name).inspect())!.Id));

test("with direct ports, a reload replaces no node, and an edited port replaces only its node", async () => {
  const [first, second] = await containerIds("pg-1", "pg-2");
  // One below the port for other hosts and one above: Engines differ in which of them they report first.
  const nodes = [ports.direct, 15432].map((directPort, index) => ({
    name: `pg-${index + 1}`,
    host: `h${index + 1}`,
    directPort,
  }));
  cluster.configure({ nodes, parameters: { work_mem: "8MB" } });
  await cluster.up();
  expect(await containerIds("pg-1", "pg-2")).toEqual([first, expect.not.stringMatching(second!)]);
  await cluster.pulumi("preview", "--expect-no-changes");
});

test("`up` stops before a replacement that no edit explains, and the printed command accepts it", async () => {
  const before = await containerIds("proxy-h3");
  await cluster.container("proxy-h3").handle.update({ NanoCpus: 1e9 });
  cluster.configure({ parameters: undefined });
  const { exitCode, stderr } = await cluster.try("up", "--yes");
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining("Pulumi would replace proxy-h3 (cpus)")]);
  expect(await containerIds("proxy-h3")).toEqual(before);
  expect(await cluster.paste(`${/npm run up .*'/.exec(stderr)![0]} 2>&1`)).toContain("the proxy is replaced");
  expect(await containerIds("proxy-h3")).not.toEqual(before);
});

test("a list that locks the operator out is named as the cause, and the next `up` corrects it", async () => {
  cluster.configure({ allow: [stranger] });
  const { exitCode, stdout, stderr } = await cluster.try("up", "--yes");
  expect([exitCode === 0, stdout + stderr]).toEqual([
    false,
    expect.stringContaining("check that `allow` has the address"),
  ]);
  cluster.configure({ allow: [`${site.hosts.address(0)}/24`] });
  await cluster.up();
  expect(await openTo(stranger)).toEqual(Object.keys(ports));
});
