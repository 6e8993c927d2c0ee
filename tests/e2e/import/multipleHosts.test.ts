import { expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";

const serve = `cd /usr/local/share/trial && echo "host all all samenet trust" >> pg_hba.conf
exec postgres -D . -c listen_addresses='*' -c wal_level=logical`;

test("an online import into a cluster on several hosts survives a switchover, and `destroy` refuses until it has ended", async () => {
  await using onHosts = await ClusterOnHosts.start(3, 2, { backups: { enabled: false } });
  const { cluster, hosts } = onHosts;
  const arbiter = cluster.container("arbiter-h3");
  const source = new Container("source", arbiter.engine);
  await arbiter.engine.createContainer({
    name: source.name,
    Image: (await arbiter.inspect())!.Image,
    Cmd: ["sh", "-c", serve],
    HostConfig: { NetworkMode: "host" },
  });
  await source.handle.start();
  await expect.poll(() => source.exec(["pg_isready"]), { timeout: 60_000 }).toMatchObject({ exitCode: 0 });
  await source.run(["createdb", "shop"]);
  const onSource = (sql: string) => source.run(["psql", "-d", "shop", "-Atc", sql]);
  await onSource("create table orders (id int primary key); insert into orders values (1)");

  await cluster.run("import", "--from", `postgres://postgres@${hosts.address(3)}:5432/shop`, "--follow");
  expect(await cluster.try("destroy", "--yes")).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining("--into app --abandon"),
  });

  await cluster.run("switchover");
  await onSource("insert into orders values (2)");
  await cluster.run("import", "--finish");
  expect(await cluster.sql(await cluster.primary(), "table orders", "app")).toEqual([{ id: 1 }, { id: 2 }]);
  expect(await onSource("select count(*) from pg_replication_slots")).toBe("0\n");
  await cluster.run("destroy", "--yes");
});
