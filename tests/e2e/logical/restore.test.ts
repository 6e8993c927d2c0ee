import Docker from "dockerode";
import { expect, test } from "vitest";
import { repository } from "../../support/backups.ts";
import { LogicalStack } from "../../support/logical.ts";

/** Publisher and subscribers are restored together. */

test("in mode logical, publisher and subscribers are restored to the same point, with the subscribers' local rows", async () => {
  await using stack = await LogicalStack.start({ backups: true });
  const { cluster } = stack;
  await stack.addSubscriber("pg-3");
  await cluster.up();
  const rowsOn = async (node: string, table: string) => {
    const [row] = await cluster.sql<{ rows: number }>(node, `select count(*)::int as rows from ${table}`, "app");
    return row!.rows;
  };
  const subscribers = ["pg-2", "pg-3"];
  await stack.onPublisher("insert into users (name, email) select g, g from generate_series(1, 100) g");
  for (const name of subscribers)
    await cluster.sql(name, "create table own as select g from generate_series(1, 10) g", "app");
  await cluster.run("backup");
  await stack.onPublisher("select pg_create_restore_point('all is well')");
  await stack.onPublisher("delete from orders; delete from users");
  for (const name of subscribers) await cluster.sql(name, "drop table own", "app");
  await stack.addSubscriber("pg-4"); // has no backup from before the restore point
  await cluster.up();
  await cluster.run("restore", "--in-place", "--yes", "--to", "all is well");
  for (const name of [...subscribers, "pg-4"]) expect(await rowsOn(name, "users")).toBe(100);
  for (const name of subscribers) expect(await rowsOn(name, "own")).toBe(10);
  await stack.onPublisher("insert into users (name, email) values ('later', 'later')");
  expect(await stack.faults()).toEqual([]);
  // Onto an empty machine, where one subscriber has no backup at all.
  await cluster.run("backup");
  await cluster.shell("backup", `rm -r ${repository}/backup/*pg-3 ${repository}/archive/*pg-3`);
  await cluster.run("destroy", "--yes");
  const volumes = cluster.plan.nodes.map(({ volumeMount: { volume } }) => new Docker().getVolume(volume));
  await Promise.all(volumes.map((volume) => volume.remove()));
  await cluster.run("restore", "--in-place", "--yes");
  for (const name of [...subscribers, "pg-4"]) expect(await rowsOn(name, "users")).toBe(101);
  expect(await rowsOn("pg-2", "own")).toBe(10);
  expect(await stack.faults()).toEqual([]);
});
