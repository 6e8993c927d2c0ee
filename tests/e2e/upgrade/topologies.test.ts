import { beforeAll, expect, test } from "vitest";
import { Witness } from "../../../src/operations/drill/witness.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { LogicalStack } from "../../support/logical.ts";
import { provideDebian } from "../../support/newerDebian.ts";
import { query } from "../../support/query.ts";
import { outputOf, refusalOf, versionAt } from "../../support/upgrading.ts";

beforeAll(() => provideDebian(18));

test(
  "mode logical: subscribers keep their addresses and their own tables, and get each row once",
  async () => {
    await using stack = await LogicalStack.create({ standby: true, backups: true });
    const { cluster } = stack;
    stack.declare("schema/t.sql", "create table item (id int primary key)", {
      name: "all",
      allTables: true,
      subscribers: ["pg-2"],
    });
    await cluster.start();
    const publisher = await cluster.connectionString();
    const strings = await outputOf(cluster, "subscriberConnectionStrings");
    const subscriber: string = JSON.parse(strings)["pg-2"];
    await query(subscriber, "create table own (id serial primary key)");
    await query(publisher, "create table parts (id int primary key) partition by list (id)");
    await using witness = await Witness.start({ connectionString: publisher, clients: 2, rate: 20 });
    await cluster.run("upgrade", "--to", "18");
    for (const [n, step, version] of [
      [1, "--finish", 18],
      [2, "--back", 17],
      [3, "--finish", 18],
    ] as const) {
      await query(
        publisher,
        `alter table item add c${n} timestamptz default now(); insert into item values (${n}); create table t${n} as select 1 as id`,
      );
      await query(publisher, `create table part${n} partition of parts for values in (${n})`);
      await query(publisher, "insert into parts values (1); truncate part1");
      await query(subscriber, "insert into own default values");
      // Each step ends with a comparison of all published rows.
      expect((await cluster.run("upgrade", step)).stdout).not.toMatch(/copied again|: subscribed/);
      expect([await versionAt(publisher), await versionAt(subscriber)]).toEqual([version, version]);
    }
    await cluster.run("upgrade", "--done");
    expect(await witness.stop()).toMatchObject({ lost: [], unexpected: [] });
    await query(publisher, "update t3 set id = 2");
    expect(await stack.faults()).toEqual([]);
    expect(await query(subscriber, "select array_agg(id order by id) as ids from own")).toEqual([{ ids: [1, 2, 3] }]);
    expect(await outputOf(cluster, "subscriberConnectionStrings")).toBe(strings);
  },
  30 * 60_000,
);

test(
  "over several hosts, no row is lost, and the new nodes are not replaced when the old ones are removed",
  async () => {
    await using spread = await ClusterOnHosts.start(3, 2);
    const { cluster } = spread;
    await using clients = await spread.clientsOutside({ clients: 2, rate: 20 });
    await cluster.run("upgrade", "--to", "18");
    const containerIds = () =>
      Promise.all(["pg-3", "pg-4"].map(async (node) => (await cluster.container(node).inspect())!.Id));
    const before = await containerIds();
    spread.hosts.kill(3);
    expect(await refusalOf(cluster, "upgrade", "--finish")).toMatch(/Host h3 is unreachable.*--allow-lockout/s);
    await spread.hosts.boot(3);
    await expect.poll(async () => (await cluster.try("status")).exitCode, { timeout: 120_000 }).toBe(0);
    for (const step of ["--finish", "--back", "--finish", "--done"]) await cluster.run("upgrade", step);
    expect(await containerIds()).toEqual(before);
    const { lost, unexpected, leaders } = await clients.account();
    expect({ lost, unexpected, terms: leaders.length }).toEqual({ lost: [], unexpected: [], terms: 4 });
  },
  30 * 60_000,
);
