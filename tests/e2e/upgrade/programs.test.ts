import { cpSync } from "node:fs";
import { basename, join } from "node:path";
import { expect, test } from "vitest";
import { baseImageVariable } from "../../../src/docker/buildImage.ts";
import { projectDir } from "../../../src/util/project.ts";
import { freePorts } from "../../support/cluster.ts";
import { Folder } from "../../support/folder.ts";
import { provideDebian } from "../../support/newerDebian.ts";
import { pack } from "../../support/pack.ts";

test("a program's cluster is upgraded by pasting the printed arguments, and the old arguments cannot undo the cutover", async () => {
  await provideDebian(18);
  await using folder = new Folder();
  const variable = `${baseImageVariable}_18`;
  const environment = process.env[variable] ? `export ${variable}=${process.env[variable]};` : "";
  const pulumi = (command: string) =>
    `${environment} eval "$(npx postgres-cluster env)"; pulumi ${command} --stack ${folder.name}`;
  const up = pulumi("up --yes --skip-preview");
  const command = (verb: string, options: string) =>
    `${environment} npx postgres-cluster ${verb} --stack ${folder.name}-db ${options}`;
  const port = await freePorts();
  const declare = (more: string) =>
    folder.write({
      "index.ts": `import { PostgresCluster } from "postgres-cluster";
        new PostgresCluster("db", { mode: "async", port: ${port}, tuning: "auto", backupPassphrase: "only in the program", ${more} });`,
    });
  for (const file of ["Pulumi.yaml", "package.json"])
    cpSync(join(projectDir, "examples/shop", file), join(folder.path, file));
  const tarball = await pack(folder.path);
  folder.edit("package.json", [`../../${basename(tarball)}`, tarball]);
  declare('nodes: [{ name: "pg-1", parameters: { work_mem: "9MB" } }]');
  await folder.shell(
    `npm install --no-audit; ${pulumi("stack init")}; ${up}; ${command("psql", "-- -c 'create table steps (id serial primary key)'")}`,
  );

  for (const step of ["--to 18 --no-rehearsal", "--finish", "--done"]) {
    const printed = await folder.refusal(command("upgrade", step));
    expect(printed).toContain("To continue");
    if (step === "--finish") expect(await folder.refusal(up)).toContain("postgres = 17 (was 18)");
    declare(/ {2}postgres: .*?\n {2}\],/s.exec(printed)![0]);
    await folder.shell(
      `${up}; ${command("upgrade", step)}; ${command("psql", "-- -c 'insert into steps default values'")}`,
    );
  }
  const sql = "select count(*), left(version(), 13), current_setting('work_mem') from steps";
  expect(await folder.shell(command("psql", `-- -Atc "${sql}"`))).toBe("3|PostgreSQL 18|9MB\n");
});
