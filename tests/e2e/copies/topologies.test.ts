import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { TestCluster } from "../../support/cluster.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { LogicalStack } from "../../support/logical.ts";
import { provideDebian } from "../../support/newerDebian.ts";
import { psqlOnHost } from "../../support/psqlOnHost.ts";
import { query } from "../../support/query.ts";

const copies = { rules: "copies.yaml" };
const schema = `create table people (id int primary key, email text not null);
  insert into people select n, 'zebra' || n || '@corp.test' from generate_series(1, 1000) n; analyze people`;

async function buildBase(cluster: TestCluster): Promise<void> {
  await cluster.run("psql", "--", "-c", schema);
  writeFileSync(join(cluster.directory, "configs/copies.yaml"), "people: { id: keep, email: email }");
  await cluster.run("copy", "--refresh");
}

test("a copy of a publisher of PostgreSQL 18 has none of the cluster's own objects; a virtual column is harmless", async () => {
  await provideDebian(18);
  await using stack = await LogicalStack.create({ backups: true });
  const { cluster } = stack;
  stack.publish({ name: "everything", schemas: ["public"] });
  cluster.configure({ postgres: 18, copies });
  await cluster.start();
  await buildBase(cluster);
  const image = (await cluster.container("backup").inspect())!.Config.Image;
  const migration = `psql -c "set lock_timeout = '2s'" -c 'alter table people add twice int generated always as (2 * id) virtual'`;
  const { stdout } = await cluster.run("copy", "pr-1", "--image", image, "--try", migration, "--max-lock", "600");
  expect(stdout).toMatch(/people: AccessExclusiveLock.*The migration passes: 2 statements/s);
  const url = (await cluster.run("copy", "pr-1")).stdout.trim();
  expect(await query(url, "select from pg_event_trigger union all select from pg_trigger")).toEqual([]);
  expect(await query(url, "update people set id = -id where email !~ 'zebra' returning twice")).toHaveLength(1000);
  expect(
    await cluster.paste(
      `docker exec ${cluster.name}-copy-pr-1 sh -c 'grep -rl zebra /var/lib/postgresql || [ $? = 1 ]'`,
    ),
  ).toBe("");
});

test("with several hosts, a copy is on the host of the backups, and admits only the clients in `allow`", async () => {
  await using onHosts = await ClusterOnHosts.start(3, 2, { copies, backups: { host: "h3" } });
  const { cluster, hosts } = onHosts;
  await buildBase(cluster);
  const connect = (url: string) =>
    cluster.paste(`node -e 'const client = new (require("pg").Client)(process.argv[1]);
    client.connect().then(() => "admitted", () => "refused").then(console.log).then(() => process.exit())' '${url}'`);
  const open = (await cluster.run("copy", "open")).stdout.trim();
  expect(open).toContain(`@${hosts.address(3)}:`);
  expect(await connect(open)).toBe("admitted\n");
  cluster.configure({ allow: [`${hosts.address(1)}/32`] });
  const restricted = (await cluster.run("copy", "restricted")).stdout.trim();
  expect(await psqlOnHost(onHosts, 1, restricted, "select count(*) from people")).toBe("1000");
  expect(await connect(restricted)).toBe("refused\n");
  cluster.configure({ allow: undefined });
  expect((await cluster.run("status")).stdout).toContain("copies: the masked base has the data of");
});
