import { setTimeout as delay } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Status } from "../../../src/health/status.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { until } from "../../support/until.ts";
import { startWebhookOutside, Webhook } from "../../support/webhook.ts";

describe("on one host", () => {
  let webhook: Webhook;
  let cluster: TestCluster;

  beforeAll(async () => {
    webhook = await Webhook.start();
    const notify = { url: webhook.url };
    cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }], notify });
  });
  afterAll(async () => {
    webhook?.[Symbol.dispose]();
    await cluster?.[Symbol.asyncDispose]();
  });

  const next = (count: number) =>
    until(async () => webhook.heard[count - 1], {
      timeout: 180_000,
      onTimeout: async () =>
        new Error(`no notification arrived; the log of notify: ${await cluster.container("notify").logTail(20)}`),
    });

  test("one notification each reports a missing node, an outage, and the recovery", async () => {
    expect(await next(1)).toMatchObject({ cluster: cluster.name, health: "healthy", reasons: [] });
    const primary = await cluster.primary();
    const standby = primary === "pg-1" ? "pg-2" : "pg-1";
    await cluster.container(standby).handle.stop();
    expect(await next(2)).toMatchObject({ cluster: cluster.name, health: "degraded" });
    expect(webhook.heard[1]!.reasons).toContain(`${standby} does not answer`);
    expect(webhook.heard[1]).toMatchObject({
      clients: "clients can write",
      causes: [{ text: `${standby} does not answer` }],
    });
    await cluster.container(primary).handle.stop();
    expect(await next(3)).toMatchObject({ health: "down", reasons: expect.arrayContaining(["no node answers"]) });
    const { text, causes } = webhook.heard[2]!;
    expect(text).toMatch(/^\w+ is down: clients cannot write\.\n.*point-in-time recovery.*\nCause: pg-/);
    expect(causes).toHaveLength(1);
    await cluster.paste(/What to do: `(.*?)`/.exec(text)![1]!);
    expect(await next(4)).toMatchObject({ health: "healthy", reasons: [] });
    expect(webhook.heard).toHaveLength(4);
  });

  test("a webhook that rejects notifications is a fault with the reason, and later receives what it missed", async () => {
    webhook.accepts = false;
    const primary = await cluster.primary();
    const standby = primary === "pg-1" ? "pg-2" : "pg-1";
    await cluster.container(standby).handle.stop();
    const { detail } = await until(
      async () =>
        (JSON.parse((await cluster.try("status", "--json")).stdout) as Status).faults.find(
          ({ check }) => check === "messages",
        ),
      {
        timeout: 180_000,
        interval: 5_000,
        onTimeout: async () => new Error("`status` reports no failed notification"),
      },
    );
    expect(detail).toContain("404: Not Found no_service");
    webhook.accepts = true;
    expect(await next(5)).toMatchObject({ health: "degraded" });
  });
});

test("a fault that only one of several hosts can observe is reported once, and a dead host as one cause", {
  timeout: 1_200_000,
}, async () => {
  await using spread = await ClusterOnHosts.start(3, 2);
  const { hosts, cluster } = spread;
  using webhook = startWebhookOutside(hosts);
  const expectNotified = (...reasons: string[][]) =>
    expect.poll(webhook.reasons, { timeout: 180_000 }).toEqual(reasons);
  cluster.configure({ notify: { url: webhook.url } });
  await cluster.up();
  await expectNotified([]);
  await cluster.container("backup").handle.stop();
  await expectNotified([], ["backup does not answer"]);
  await delay(30_000); // long enough for a host that can't observe the fault to report a false recovery
  expect(webhook.reasons()).toHaveLength(2);
  await cluster.container("backup").handle.start();
  await expectNotified([], ["backup does not answer"], []);
  expect(webhook.heard()[1]!.recovery).toContain("the backup service is unavailable");
  hosts.kill(2);
  await expect
    .poll(() => webhook.heard()[3]?.causes, { timeout: 180_000 })
    .toMatchObject([{ text: `host h2 (${hosts.address(2)}) does not answer` }]);
});
