import { expect } from "vitest";
import type { DrillResult } from "../../src/operations/drill/drill.ts";
import type { Account } from "../../src/operations/drill/witness.ts";
import { freePorts, startCluster } from "./cluster.ts";
import { provideDebian } from "./newerDebian.ts";

/** Deploys and verifies a cluster of this PostgreSQL version, and kills its primary under load: no acknowledged row may be lost. */
export async function doMainJob(version: number): Promise<void> {
  await provideDebian(version);
  await using cluster = await startCluster("quorum", { postgres: version });
  const versionQuery = "select current_setting('server_version_num')::int / 10000 as version";
  expect(await cluster.sql(await cluster.primary(), versionQuery)).toEqual([{ version }]);
  const { account }: DrillResult = JSON.parse((await cluster.run("drill", "--scenario", "kill", "--json")).stdout);
  expect(account).toMatchObject({ ok: true, lost: [], unexpected: [] });
  expect((await cluster.verify()).findings.filter(({ ok }) => !ok)).toEqual([]);
}

/** Upgrades to the next major version and rolls back, while clients of the pooler write: they get no error, and lose no row. */
export async function drillUpgrade(version: number): Promise<void> {
  for (const each of [version, version + 1]) await provideDebian(each);
  const config = {
    postgres: version,
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    pooling: { port: await freePorts() },
  };
  await using cluster = await startCluster("quorum", config);
  const declared = cluster.plan;
  const { exitCode, stdout, stderr } = await cluster.try(
    "drill",
    "--scenario",
    "upgrade",
    "--pooled",
    "--rate",
    "50",
    "--json",
  );
  expect(exitCode, `${stdout}\n${stderr}\nThe pooler's log:\n${await cluster.container("pool").logTail(200)}`).toBe(0);
  const { lost, unexpected, errors, leaders }: Account = JSON.parse(stdout).account;
  expect({ lost, unexpected, errors, terms: leaders.length }).toEqual({
    lost: [],
    unexpected: [],
    errors: {},
    terms: 3,
  });
  expect(cluster.plan).toEqual(declared);
}
