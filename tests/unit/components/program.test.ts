import { execFileSync } from "node:child_process";
import * as pulumi from "@pulumi/pulumi";
import { expect, test } from "vitest";
import { refuseLater } from "../../../components/plainArgs.ts";

test("arguments whose values come later are named, but for secrets", () => {
  const check = (args: object) => () => refuseLater(args, ["backupPassphrase"], "db");
  const later = pulumi.output("x");
  expect(check({ databases: Promise.resolve([]) })).toThrow(/databases\n +is an output or a promise/);
  expect(check({ nodes: [{ name: later }] })).toThrow(/nodes\[0]\.name\n +is an output/);
  expect(check({ backupPassphrase: `${later}` })).toThrow(/backupPassphrase\n +has an output in a template string/);
  expect(check({ backupPassphrase: later, nodes: [{ name: "pg-1" }], port: undefined })).not.toThrow();
});

test("with Pulumi's mocks, a cluster has its outputs, and asks no Docker Engine", () => {
  const program = `import * as pulumi from "@pulumi/pulumi";
import { PostgresCluster } from "./components/postgresCluster.ts";
const newResource = ({ name, inputs }) => ({ id: name, state: { ...inputs, result: "mocked" } });
await pulumi.runtime.setMocks({ newResource, call: ({ inputs }) => inputs }, "shop", "dev");
new PostgresCluster("db", { mode: "async", port: 5460, nodes: [{ name: "pg-1" }] }).connectionString.apply(console.log);`;
  const env = { ...process.env, DOCKER_HOST: "unix:///dev/null" };
  const said = execFileSync(process.execPath, ["--input-type=module", "--eval", program], { env, encoding: "utf8" });
  expect(said).toContain("postgresql://app:mocked@127.0.0.1:5460/app");
});
