import { afterAll, beforeAll, expect, test } from "vitest";
import { readBackups } from "../../../src/features/backups/readBackups.ts";
import { awaitArchived, eventually, fillWalFiles } from "../../support/backups.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { startWebhookOutside } from "../../support/webhook.ts";

/** Host h3 has the repository, and no node. It is drained, and then lost. The tests build on each other. */
const resources = new AsyncDisposableStack();
let site: ClusterOnHosts;
let cluster: TestCluster;
let webhook: ReturnType<typeof startWebhookOutside>;

beforeAll(async () => {
  site = resources.use(
    await ClusterOnHosts.start(3, 2, async (hosts, cluster) => {
      hosts.copyImages(1, 4);
      webhook = resources.use(startWebhookOutside(hosts));
      cluster.configure({ mode: "async", notify: { url: webhook.url }, backups: { maxQueue: "128MB" } });
    }),
  );
  cluster = site.cluster;
  await cluster.run("backup");
});
afterAll(() => resources.disposeAsync());

const status = async () => (await cluster.try("status")).stdout;
const reasons = () => webhook.reasons().flat().join("\n");

test("WAL that is dropped during a drain is a failure until a backup follows it", async () => {
  await cluster.run("drain", "--host", "h3");
  await fillWalFiles(cluster, 5);
  expect(await status()).toMatch(/has reached \d+ % of its limit.*the repository's host is drained: npm run undrain/s);
  await fillWalFiles(cluster, 5);
  await expect.poll(status, eventually).toMatch(/has dropped \d+ WAL files.*changes since \d{4}-.*npm run undrain/s);
  for (const verb of ["status", "verify"]) expect(await cluster.try(verb)).toMatchObject({ exitCode: 1 });
  await expect.poll(reasons, eventually).toMatch(/has dropped .* changes since \d{4}-/);
  await cluster.run("undrain", "--host", "h3");
  await expect.poll(status, eventually).toContain(": healthy");
  expect((await readBackups(cluster.plan))[0]!.periods).toHaveLength(2);
  expect((await cluster.run("backups")).stdout).toMatch(/^Gap: /m);
});

test("the host is replaced: the hung push ends, a backup is taken, and the earlier backups are reported as lost", async () => {
  const { hosts } = site;
  const primary = await cluster.primary();
  // A frozen container keeps the push's connection open, as a host that dies in the middle of it does.
  await cluster.container("backup").handle.pause();
  await fillWalFiles(cluster, 1);
  await expect
    .poll(() => cluster.shell(primary, "pgrep -fc '[a]rchive-push:async' || true"), eventually)
    .not.toBe("0\n");
  hosts.kill(3);
  await hosts.boot(4);
  const replacement = { address: hosts.address(4), docker: hosts.docker(4) };
  cluster.configure({
    hosts: cluster.spec.hosts.map((host) => (host.name === "h3" ? { ...host, ...replacement } : host)),
  });
  const { stdout, stderr } = await cluster.up("--allow-data-loss");
  expect(stdout + stderr).toContain("have vanished");
  expect(await cluster.container(primary).logTail(2000)).toContain("ending the WAL push");
  await cluster.run("backup");
  await awaitArchived(cluster);
  expect(await cluster.try("status")).toMatchObject({ exitCode: 1, stdout: expect.stringContaining("have vanished") });
  await expect.poll(reasons, eventually).toContain("have vanished");
  expect((await cluster.try("drain", "--host", "h3")).stderr).toContain("would hide that backups or WAL have vanished");
  await cluster.run("backup", "--accept-loss");
  await expect.poll(status, eventually).toContain(": healthy");
});
