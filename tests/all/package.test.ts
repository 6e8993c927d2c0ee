import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { until } from "../../src/place/until.ts";
import { projectDir } from "../../src/toolchain/project.ts";
import { freePorts } from "../integration/support/cluster.ts";
import { Folder } from "../integration/support/folder.ts";

/** The npm package, outside of the checkout, as its users have it. */

const packed = mkdtempSync(join(tmpdir(), "postgres-cluster-packed-"));
let tarball: string;
beforeAll(async () => {
  await promisify(execFile)("npm", ["pack", "--pack-destination", packed], { cwd: projectDir });
  tarball = join(packed, readdirSync(packed)[0]!);
});
afterAll(() => rmSync(packed, { recursive: true }));

const init = (stack: string) => `npx --yes --package='${tarball}' postgres-cluster init --stack ${stack}`;

test("two commands lead from an empty folder to a verified cluster, and plain pulumi works there", async () => {
  await using folder = new Folder();
  const { name } = folder;
  expect(await folder.shell(init(name))).toBe(`Next: npm run up -- --stack ${name}\n`);
  await choosePort(folder, ".");
  expect(await folder.shell(`npm run up -- --stack ${name}`)).toMatch(/replication works.*npm run psql -- --stack/s);
  expect(await folder.shell(`npx postgres-cluster up --stack ${name}`)).toContain("Nothing was edited");
  expect(await folder.shell(`npx postgres-cluster preview --stack ${name}`)).toContain("nothing changes");
  expect(await folder.shell(`npx postgres-cluster psql --stack ${name} -- -Atc 'select user'`)).toBe("app\n");
  const plain = `eval "$(npm run --silent env -- --stack ${name})"; pulumi up --yes --skip-preview --stack ${name}`;
  expect(await folder.shell(plain)).toMatch(/\d+ unchanged/);
  expect(await folder.shell(`npx postgres-cluster init --stack ${name} 2>&1`)).not.toContain("made");
});

/** Other tests run at the same time, so the port that `init` has found free may not stay so. */
async function choosePort(folder: Folder, project: string): Promise<void> {
  const file = `${project}/configs/Pulumi.${folder.name}.yaml`;
  await folder.shell(`sed -i -e 's/:port: [0-9]*/:port: ${await freePorts()}/' -e /pg-3/d ${file}`);
}

test("init changes nothing of an application with the newest TypeScript, and its cluster is safe from a second project", async () => {
  await using folder = new Folder();
  const { name } = folder;
  await folder.shell("mkdir shop blog state");
  const compilerOptions = { strict: true, allowJs: true, checkJs: true, outDir: "dist" };
  folder.write({
    "shop/package.json": { type: "module", scripts: { start: "node --version", build: "tsc --listFiles" } },
    "shop/tsconfig.json": { compilerOptions, include: ["**/*"] },
    "shop/index.ts": "export const shop = 1;\n",
  });
  await folder.shell("cd shop; npm install --save-dev typescript@7");
  const application = () =>
    folder.shell(
      `cd shop; npm start; npm run build; find . -path ./postgres-cluster -prune -o -type f -exec sha256sum {} + | sort`,
    );
  const before = await application();
  const backend = `export PULUMI_BACKEND_URL=file://${folder.path}/state PULUMI_CONFIG_PASSPHRASE=shared`;
  expect(await folder.shell(`${backend}; cd shop; ${init(name)}`)).toContain("cd postgres-cluster && npm run up");
  // Before the first one has a cluster, the name is free.
  await folder.shell(`${backend}; cd blog; ${init(name)}`);
  await choosePort(folder, "shop/postgres-cluster");
  const first = (command: string) =>
    folder.shell(`${backend}; cd shop/postgres-cluster; npm run ${command} --stack ${name}`);
  expect(await first("up --")).toContain("replication works");
  expect(await application()).toBe(before);

  const containers = () =>
    folder.shell(
      `docker ps --quiet --filter label=postgres-cluster.stack=${name} --filter label=postgres-cluster.node`,
    );
  const running = await containers();
  const commands = [
    "up --",
    "destroy -- --forget --delete-data",
    "switchover --",
    "psql -- --superuser",
    "restore -- --in-place",
  ];
  for (const [settings, where] of [
    [backend, "in Pulumi's backend"],
    [":", "on Docker"],
  ]) {
    for (const command of commands) {
      const said = await folder.refusal(`${settings}; cd blog; npm run ${command} --stack ${name}`);
      // `restore` asks Docker before it needs Pulumi.
      const found = command.startsWith("restore") ? "on Docker" : where;
      expect(said, command).toContain(`Stack ${name} ${found} belongs to another project`);
    }
    const plain = `${settings}; cd blog; eval "$(npm run --silent env)"; pulumi up --yes --skip-preview --stack ${name}`;
    expect(await folder.refusal(plain)).toContain("belongs to another project");
  }
  expect(await folder.refusal(`mkdir wiki; cd wiki; ${init(name)}`)).toContain(
    `already a stack ${name} on this Docker Engine`,
  );
  expect(await containers()).toBe(running);
  // The data that `destroy` keeps is not for the second one to adopt.
  await first("destroy --");
  expect(await folder.refusal(`cd blog; npm run up -- --stack ${name}`)).toContain("belongs to another project");
});

test("init refuses a folder that npm would take for a workspace, and works as it advises", async () => {
  await using folder = new Folder();
  folder.write({ "package.json": { workspaces: ["*"] } });
  expect(await folder.refusal(init(folder.name))).toContain('Add "!postgres-cluster"');
  folder.write({ "package.json": { workspaces: ["*", "!postgres-cluster"] } });
  await folder.shell(init(folder.name));
  expect(await folder.shell("ls")).toBe("package.json\npostgres-cluster\n");
});

test.each([11, 12])("npm %i installs it from git, and again in a fresh checkout", async (version) => {
  await using folder = new Folder();
  const { name } = folder;
  // npm 12 needs a newer Node than this machine may have.
  await folder.shell(
    `mkdir tools project; cd tools; npm init --yes; npm install npm@${version}; ln -s '${process.execPath}' node_modules/.bin`,
  );
  const shell = (script: string) =>
    folder.shell(
      `export NPM_CONFIG_GLOBALCONFIG=$(npm config get globalconfig); PATH=$PWD/tools/node_modules/.bin:$PATH; cd project; ${script}`,
    );
  expect(await shell("npm --version")).toMatch(`${version}.`);
  await shell(`npx --yes --allow-git=all --package='git+file://${projectDir}' postgres-cluster init --stack ${name}`);
  await shell(
    "git init -q; git add -A; git -c user.name=a -c user.email=a@example.com commit -qm first; git clean -xfdq; npm ci",
  );
  folder.edit(`project/configs/Pulumi.${name}.yaml`, ["max_connections: 200", "max_connections: 300"]);
  expect(await shell("npm run preview -- --against HEAD")).toContain("max_connections = 300");
});

test("a project that an earlier init has made in an application's folder keeps its cluster", async () => {
  await using folder = new Folder();
  const { name } = folder;
  await folder.shell(`mkdir earlier shop; git -C '${projectDir}' archive 0ca4dfa1 | tar -x -C earlier
    cd earlier; ln -s '${projectDir}/node_modules' .; npm pack`);
  folder.write({ "shop/package.json": { type: "module" }, "shop/index.ts": 'throw "ran the shop";' });
  const shell = (script: string) => folder.shell(`cd shop; ${script}`);
  await shell(`npx --yes --package="$(echo "$PWD"/../earlier/*.tgz)" postgres-cluster init --stack ${name}`);
  await choosePort(folder, "shop");
  await shell(
    `npx postgres-cluster up --stack ${name}; docker exec ${name}-pg-1 psql app -c 'create table kept as select 42'`,
  );
  await shell(`npm install '${tarball}'`);
  expect(await shell(`npx postgres-cluster init --stack ${name} 2>&1`)).not.toContain("made");
  expect(await shell(`npx postgres-cluster up --stack ${name}`)).toMatch(
    /replication works.*npx postgres-cluster psql/s,
  );
  expect(await shell(`npx postgres-cluster psql --stack ${name} --superuser -- -Atc 'table kept'`)).toBe("42\n");
});

test("its types check without skipLibCheck under TypeScript 5, 6 and 7; where npm hides Pulumi's SDK, `up` says what to do", async () => {
  await using folder = new Folder();
  const { name } = folder;
  const compilerOptions = { strict: true, module: "nodenext", target: "es2022", noEmit: true, types: ["node"] };
  folder.write({
    "package.json": { type: "module" },
    "tsconfig.json": { compilerOptions, files: ["program.ts"] },
    "program.ts": `import { PostgresCluster } from "postgres-cluster";
      const orders = new PostgresCluster("orders", { mode: "async", nodes: [{ name: "pg-1" }] });
      export const length = orders.connectionString.apply((text) => text.length);
      // @ts-expect-error: there is no such mode
      new PostgresCluster("other", { mode: "sync", nodes: [] });`,
  });
  await folder.shell(`npm install --save-dev typescript@7 @types/node@22; npm install '${tarball}'; npx tsc`);
  await folder.shell(`npx postgres-cluster init --stack ${name}`);
  const [, remedy] = /Run: (.*)/.exec(await folder.refusal(`npx postgres-cluster up --stack ${name}`))!;
  await folder.shell(`${remedy}; npx tsc --version | grep 'Version 6'; npx tsc`);
  const preview = `eval "$(npx postgres-cluster env --stack ${name})"; pulumi preview --stack ${name}`;
  expect(await folder.shell(preview)).toMatch(/\d+ to create/);
  await folder.shell(`rm Pulumi.yaml .program.*; npm pkg set type=commonjs; npx postgres-cluster init --stack ${name}`);
  expect(await folder.shell(preview)).toMatch(/\d+ to create/);
  // As in the projects that `pulumi new` makes.
  await folder.shell("npm install --save-dev typescript@5; npx tsc; npx tsc --module commonjs --moduleResolution node");
});

test("a program of one's own: two clusters in a stack, and a container that uses one", async () => {
  await using folder = new Folder();
  const { name } = folder;
  cpSync(join(projectDir, "examples/shop"), folder.path, { recursive: true });
  const [first, second] = [await freePorts(), await freePorts()];
  folder.edit("index.ts", ["5460", String(first)], ["5462", String(second)]);
  folder.edit("package.json", [`../../${basename(tarball)}`, tarball]);
  await folder.shell("npm install --no-audit");
  const pulumi = (command: string) => folder.shell(`eval "$(npx postgres-cluster env)"; pulumi ${command}`);
  await pulumi(`stack init ${name}`);
  expect(await pulumi(`up --yes --skip-preview --stack ${name}`)).toContain("replication works");
  // As in a fresh checkout.
  const caFile = `.postgres-cluster/${name}-orders/ca.crt`;
  const trusted = await folder.shell(`cat ${caFile}; rm ${caFile}`);
  expect(await pulumi(`preview --stack ${name}`)).toMatch(/\d+ unchanged/);
  expect(await folder.shell(`cat ${caFile}`)).toBe(trusted);

  // One of them gets another parent.
  const parent = 'const parent = new pulumi.ComponentResource("my:index:Shop", "shop");\n';
  folder.edit(
    "index.ts",
    ["const orders =", `${parent}const orders =`],
    ['parameters: { work_mem: "8MB" },\n}', 'parameters: { work_mem: "8MB" },\n}, { parent }'],
  );
  const refusal = await pulumi(`preview --stack ${name}`).catch(({ message }) => message);
  const [alias] = /aliases: \["urn:.*"\]/.exec(refusal) ?? [refusal];
  folder.edit("index.ts", ["{ parent }", `{ parent, ${alias} }`]);
  expect(await pulumi(`preview --stack ${name}`)).toMatch(/1 to create\n.*\d+ unchanged/s);

  const count = `docker exec ${name}-orders-pg-1 psql -XAtc 'select count(*) from visits' app`;
  await until(async () => Number(await folder.shell(count)) > 1 || undefined, {
    timeout: 60_000,
    interval: 500,
    onTimeout: () => new Error("the web application writes nothing"),
  });
  // Commands know the clusters by their names, without a stack file.
  expect(await folder.shell(`npx postgres-cluster status --stack ${name}-orders`)).toContain("healthy");
  expect(await folder.shell(`npx postgres-cluster verify --stack ${name}-sessions`)).toContain("replication works");
  await expect(folder.shell(`npx postgres-cluster status --stack ${name}-none`)).rejects.toThrow(/no stack/);
});
