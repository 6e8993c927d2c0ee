import { expect, test } from "vitest";
import { paths } from "../../../src/model/paths.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { Folder } from "../../support/folder.ts";

test("a client host follows when its site's only database host is drained, and when that host is lost", async () => {
  await using site = await ClusterOnHosts.startWithClient(
    { mode: "async", pooling: { port: 5444 }, restart: "always" },
    ["east", "west", "east"],
  );
  const { cluster, hosts } = site;
  await using clients = await site.pooledClientsOnClientHost();
  await cluster.run("drain", "--host", "h1");
  await hosts.shutDown(1);
  expect((await cluster.run("status")).stdout).toContain("Note drain: h1");
  expect((await cluster.try("drain", "--host", "h2")).stderr).toContain("no standby on another host");
  await hosts.boot(1);
  expect((await cluster.container("pg-1").inspect())!.State.Running).toBe(false);
  await cluster.run("undrain", "--host", "h1");
  expect(await site.awaitReplication()).toBe(2);
  const { ok, errors } = await clients.account();
  expect({ ok, errors }).toEqual({ ok: true, errors: {} });
  await cluster.run("status");

  await cluster.run("switchover", "--to", "pg-1");
  const url = (await cluster.run("url", "--container", "--pooled")).stdout.trim().replace(paths.clientCa, paths.ca);
  hosts.kill(1);
  await cluster.run("failover", "--to", "pg-2", "--allow-data-loss");
  expect(await cluster.shell("proxy-h3", `psql '${url}' -c 'create table written ()'`)).toBe("CREATE TABLE\n");
});

test("a dead client host blocks neither a restore from a second repository on another host, nor `destroy`", async () => {
  await using folder = new Folder();
  const backups = { host: "h1", second: { folder: `${folder.path}/second` } };
  await using site = await ClusterOnHosts.startWithClient({ mode: "async", backups }, ["east", "west", "east"]);
  const { cluster, hosts } = site;
  hosts.kill(3);
  await cluster.run("backup", "--repository", "second");
  await cluster.sql("pg-1", "create table t as select 1 as id", "app");
  await cluster.sql("pg-1", "select pg_create_restore_point('before')");
  await cluster.sql("pg-1", "drop table t", "app");
  await cluster.run("restore", "--in-place", "--to", "before", "--repository", "second");
  expect(await cluster.sql(await cluster.primary(), "table t", "app")).toEqual([{ id: 1 }]);
  expect((await cluster.run("destroy", "--yes")).stderr).toContain("keep their containers: host-h3");
});
