import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import Docker from "dockerode";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { findDockerHost } from "../../../src/docker/dockerHost.ts";
import { pendingRestoreMarker } from "../../../src/features/backups/preflight.ts";
import { stackConfigPath } from "../../../src/model/clusterSpec.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { freePorts, TestCluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

/** Plain `pulumi up` has the same safeguards as the `up` command, for a stack file and for a user's own program. */
const declare = (port: number, more = "") =>
  `{ mode: "quorum", port: ${port}, nodes: [{ name: "pg-1" }, { name: "pg-2" }, { name: "pg-3" }]${more} }`;

const { host: engine } = findDockerHost(process.env);

describe.each([
  ["a stack file", ""],
  ["a program", "db-"],
])("%s", (_, prefix) => {
  let cluster: TestCluster;
  let port: number;

  /** Declares the cluster. `more`: further keys, as TypeScript. `options`: resource options, for a program only. */
  const edit = (more: string, options = "") => {
    if (prefix === "") {
      // biome-ignore lint/security/noGlobalEval: the same text is a program below
      return cluster.configure(eval(`(${declare(port, more)})`));
    }
    const text = `import * as docker from "@pulumi/docker";
import { PostgresCluster } from "./components/postgresCluster.ts";
const cluster = new PostgresCluster("db", ${declare(port, more)}, { ${options} });
export const { verification, changes } = cluster;
`;
    writeFileSync(join(cluster.directory, "index.ts"), text);
  };
  const up = () => cluster.pulumi("up", "--yes");
  /** For steps that only prepare a test, or that are about the update itself: it runs the program once instead of twice. */
  const upWithoutPreview = () => cluster.pulumi("up", "--yes", "--skip-preview");
  const container = (name: string) => new Container(`${cluster.name}-${prefix}${name}`);
  const sql = (name: string, query: string) =>
    withConnection(container(name), async (client) => (await client.query(query)).rows[0], "app");
  const findPrimary = async () => {
    for (const name of ["pg-1", "pg-2", "pg-3"]) {
      if (!(await sql(name, "select pg_is_in_recovery() as standby")).standby) return name;
    }
    throw new Error("there is no primary");
  };

  beforeAll(async () => {
    port = await freePorts();
    cluster = await TestCluster.create({ mode: "quorum" });
    edit("");
    await up();
  });
  afterAll(() => cluster?.[Symbol.asyncDispose]());

  test("recovers stopped and removed nodes, verifies the cluster, and then has nothing to do", async () => {
    const primary = await findPrimary();
    const [stopped, gone] = ["pg-1", "pg-2", "pg-3"].filter((name) => name !== primary);
    await container(stopped!).handle.stop();
    await container(gone!).handle.remove({ force: true });
    const preview = await cluster.pulumi("preview");
    expect(preview).toContain(`${stopped}: the container is stopped`);
    expect(preview).toContain(`${gone}: the container does not exist`);
    expect(await up()).toMatch(/replication works: .* no fault/);
    expect((await sql(primary, "select count(*)::int as standbys from pg_stat_replication")).standbys).toBe(2);
    expect(await cluster.pulumi("preview")).toMatch(/Resources:\s+\d+ unchanged/);
  });

  test("reports the impact of an edit, and refuses one that would empty a table", async () => {
    const primary = await findPrimary();
    await sql(primary, "create unlogged table public.queue as select generate_series(1, 1000) as item");
    edit(", parameters: { work_mem: '8MB' }");
    for (const form of [[], ["--diff"], ["--json"]]) {
      expect(await cluster.pulumi("preview", ...form)).toContain("work_mem = 8MB (was 4MB)");
    }
    edit(", resources: { shmSize: '300MB' }");
    await expect(up()).rejects.toThrow("public.queue");
    edit(", resources: { shmSize: '300MB' }", `providers: [new docker.Provider("own", { host: "${engine}" })]`);
    await expect(up()).rejects.toThrow("public.queue");
    expect((await sql(primary, "select count(*)::int as items from public.queue")).items).toBe(1000);
    await sql(primary, "drop table public.queue");
    edit("");
  });

  test("a preview refuses a port that another process uses", async () => {
    await using other = createServer().listen(0, "127.0.0.1");
    await once(other, "listening");
    const taken = (other.address() as AddressInfo).port;
    edit(`, monitoring: { port: ${taken} }`);
    await expect(cluster.pulumi("preview")).rejects.toThrow(`Port ${taken} is taken`);
    edit("");
  });

  test("refuses a node without enough disk space, and a stack whose restore has not finished", async () => {
    const DriverOpts = { type: "tmpfs", device: "tmpfs", o: "size=30m,uid=999,gid=999,mode=0700" };
    const Name = `${cluster.name}-${prefix}pg-4-data`;
    await new Docker().createVolume({ Name, Driver: "local", DriverOpts });
    edit(", nodes: [{ name: 'pg-1' }, { name: 'pg-2' }, { name: 'pg-3' }, { name: 'pg-4' }]");
    await expect(upWithoutPreview()).rejects.toThrow(/pg-4: no disk space for a copy: it needs \d+ MB/);
    edit("");
    expect(await upWithoutPreview()).toMatch(/replication works: .* no fault/);
    if (prefix !== "") return;
    const file = join(cluster.directory, stackConfigPath(cluster.name));
    const text = readFileSync(file, "utf8");
    writeFileSync(file, `${pendingRestoreMarker}npm run restore\n${text}`);
    await expect(up()).rejects.toThrow("is waiting for its restore to finish: npm run restore");
    writeFileSync(file, text);
  });

  test("refuses a state that is older than the cluster or empty, also the second time", async () => {
    const save = async (name: string) => {
      const file = join(cluster.directory, `${name}.json`);
      await cluster.pulumi("stack", "export", "--file", file);
      return file;
    };
    const older = await save("older");
    edit(", rotation: { passwords: 2 }");
    await upWithoutPreview();
    const current = await save("current");
    await cluster.pulumi("stack", "import", "--file", older);
    await expect(upWithoutPreview()).rejects.toThrow("the current passwords");
    await expect(upWithoutPreview()).rejects.toThrow("the current passwords");
    const state = JSON.parse(readFileSync(older, "utf8"));
    writeFileSync(older, JSON.stringify({ ...state, deployment: { ...state.deployment, resources: [] } }));
    await cluster.pulumi("stack", "import", "--file", older);
    await expect(upWithoutPreview()).rejects.toThrow("has containers that Pulumi's state does not know");
    await cluster.pulumi("stack", "import", "--file", current);
    expect(await cluster.pulumi("preview")).toMatch(/Resources:\s+\d+ unchanged/);
  });

  test("resumes after a killed run", async () => {
    const primary = await findPrimary();
    const other = primary === "pg-1" ? "pg-2" : "pg-1";
    await container(other).handle.remove({ force: true });
    const killed = upWithoutPreview().catch((error: Error) => error);
    const isCreated = async () => (await container(other).inspect()) !== undefined || undefined;
    await until(isCreated, { timeout: 120_000, interval: 20, onTimeout: () => new Error("no container is created") });
    cluster.kill();
    expect(await killed).toBeInstanceOf(Error);
    await cluster.pulumi("cancel", "--yes");
    expect(await up()).toMatch(/replication works: .* no fault/);
  });
});
