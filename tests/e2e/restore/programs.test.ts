import { cpSync } from "node:fs";
import { basename, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { projectDir } from "../../../src/util/project.ts";
import { freePorts } from "../../support/cluster.ts";
import { Folder } from "../../support/folder.ts";
import { pack } from "../../support/pack.ts";

/** The commands that change a cluster, for one that a user's own program declares. */
const folder = new Folder();
const { name } = folder;

const pulumi = (command: string) => `eval "$(npx postgres-cluster env)"; pulumi ${command} --stack ${name}`;
const up = pulumi("up --yes --skip-preview");
const command = (verb: string, options = "") => `npx postgres-cluster ${verb} --stack ${name}-orders ${options}`;
const sql = async (statement: string) => (await folder.shell(command("psql", `-- -Atqc '${statement}'`))).trim();

beforeAll(async () => {
  for (const file of ["Pulumi.yaml", "package.json"])
    cpSync(join(projectDir, "examples/shop", file), join(folder.path, file));
  const tarball = await pack(folder.path);
  folder.edit("package.json", [`../../${basename(tarball)}`, tarball]);
  folder.write({
    "index.ts": `import { PostgresCluster } from "postgres-cluster";
      new PostgresCluster("orders", {
        mode: "quorum", port: ${await freePorts()}, nodes: [{ name: "pg-1" }, { name: "pg-2" }],
        backups: { folder: "${folder.path}/backups" }, backupPassphrase: "only in the program",
        // more
      });`,
  });
  await folder.shell(`npm install --no-audit; ${pulumi("stack init")}; ${up}`);
});
afterAll(() => folder[Symbol.asyncDispose]());

test("`restore --in-place` recovers a program's cluster to a point in time, and verifies it", async () => {
  await sql("create table orders as select 42");
  await folder.shell(command("backup"));
  const before = await sql("select clock_timestamp()");
  await sql("drop table orders");
  expect(await folder.shell(`${command("restore", `--in-place --yes --to '${before}'`)} 2>&1`)).toContain(
    "replication works",
  );
  expect(await sql("table orders")).toBe("42");
});

test("`rotate` and `update` print the argument to set, and fail so that no script takes that for done", async () => {
  const url = await folder.shell(command("url"));
  expect(await folder.refusal(command("update"))).toMatch(/\n {2}updated: "\d{4}-\d\d-\d\d",\n/);
  const [argument] = /rotation: \{.*/.exec(await folder.refusal(command("rotate", "--passwords")))!;
  folder.edit("index.ts", ["// more", argument]);
  await folder.shell(up);
  expect(await folder.shell(command("url"))).not.toBe(url);
});

test("on a new machine, the printed commands restore a program's cluster from its encrypted backups", async () => {
  await folder.shell(`${command("backup")}; ${pulumi("destroy --yes --skip-preview --remove")}
    docker volume rm $(docker volume ls -q --filter name=${name}); rm -r .postgres-cluster/${name}-orders; ${pulumi("stack init")}`);
  const [, restore] = /To restore them: (.*)/.exec(await folder.refusal(up))!;
  const [, takeOver] = /permanently gone: (.*)/.exec(await folder.refusal(restore!))!;
  expect(await folder.shell(`${takeOver} 2>&1`)).toContain("verify the cluster: pulumi up");
  await folder.shell(up);
  expect(await sql("table orders")).toBe("42");
});

test("after the loss of state and passphrase, the printed command adopts a program's cluster", async () => {
  const url = await folder.shell(command("url"));
  await folder.shell(`rm -r .pulumi-state .postgres-cluster Pulumi.${name}.yaml; ${pulumi("stack init")}`);
  await folder.shell(/its CA: (.*)/.exec(await folder.refusal(up))![1]!);
  expect(await folder.shell(command("url"))).toBe(url);
  expect(await folder.shell(`cat .postgres-cluster/${name}-orders/secrets.json`)).toContain("only in the program");
  await folder.shell(pulumi("preview --expect-no-changes"));
});
