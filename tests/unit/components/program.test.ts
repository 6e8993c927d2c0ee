import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as pulumi from "@pulumi/pulumi";
import { afterEach, expect, test, vi } from "vitest";
import { refuseEngineMismatch } from "../../../components/dockerEngine.ts";
import { Inputs, unknownOutput } from "../../../components/inputs.ts";
import { abort } from "../../../components/runtime.ts";
import { redact, secretValues } from "../../../src/util/redact.ts";
import { MockEngine } from "../../support/mockEngine.ts";

afterEach(() => vi.unstubAllEnvs());

test("outputs and promises are refused where they would decide which resources exist", () => {
  const check = (args: object) => () => new Inputs(args, "db");
  const output = pulumi.output("x");
  expect(check({ databases: Promise.resolve([]) })).toThrow(/databases\n +is an output or a promise/);
  expect(check({ nodes: [{ name: output }] })).toThrow(/nodes\[0]\.name\n +is an output/);
  expect(check({ backupPassphrase: `${output}` })).toThrow(/backupPassphrase\n +has an output in a template string/);
  expect(check({ backupPassphrase: output, nodes: [{ name: "pg-1" }], port: undefined })).not.toThrow();
});

test("a value that is derived from an unknown or a secret input is unknown or secret too", async () => {
  vi.stubEnv(secretValues, "");
  const hosts = [{ address: unknownOutput(), docker: Promise.resolve("ssh://a") }];
  const inputs = new Inputs({ hosts, allow: pulumi.secret(["10.1.1.1", "10.1.1.12"]) }, "db");
  await inputs.resolve();
  const { address, docker } = inputs.args.hosts[0]!;
  const [unknown, plain, secret] = inputs.mark([`bind ${address}`, docker, "acl 10.1.1.12/32"]) as never[];
  expect(await (unknown! as { isKnown: Promise<boolean> }).isKnown).toBe(false);
  expect([plain, await pulumi.isSecret(secret!)]).toEqual(["ssh://a", true]);
  expect(redact("from 10.1.1.12")).toBe("from [secret]");
});

test("with Pulumi's mocks, a cluster has its outputs, and contacts no Docker Engine", () => {
  const program = `import * as pulumi from "@pulumi/pulumi";
import { PostgresCluster } from "./components/postgresCluster.ts";
const newResource = ({ name, inputs }) => ({ id: name, state: { ...inputs, result: "mocked" } });
await pulumi.runtime.setMocks({ newResource, call: ({ inputs }) => inputs }, "shop", "dev");
new PostgresCluster("db", { mode: "async", port: 5460, nodes: [{ name: "pg-1" }] }).connectionString.apply(console.log);`;
  const env = { ...process.env, DOCKER_HOST: "unix:///dev/null" };
  const stdout = execFileSync(process.execPath, ["--input-type=module", "--eval", program], { env, encoding: "utf8" });
  expect(stdout).toContain("postgresql://app:mocked@127.0.0.1:5460/app");
});

test("aborting leaves the process of an inline program alive", async () => {
  await expect(abort(new Error("not so"))).rejects.toBeInstanceOf(pulumi.RunError);
});

test("a setting that only the Docker provider reads is refused, unless the environment matches it", async () => {
  await using here = await MockEngine.start({ "GET /info": { ID: "A", Name: "a" } });
  await using same = await MockEngine.start({ "GET /info": { ID: "A", Name: "a" } });
  await using other = await MockEngine.start({ "GET /info": { ID: "B", Name: "b" } });
  vi.stubEnv("DOCKER_HOST", here.host);
  vi.stubEnv("DOCKER_CONTEXT", "");
  vi.stubEnv("DOCKER_CERT_PATH", "");
  const check = (config: Record<string, string>) => {
    pulumi.runtime.setAllConfig(config);
    return refuseEngineMismatch(undefined);
  };
  await check({});
  await check({ "docker:host": same.host });
  await expect(check({ "docker:host": other.host })).rejects.toThrow(`export DOCKER_HOST='${other.host}'`);
  await expect(check({ "docker:certPath": "/tls" })).rejects.toThrow("DOCKER_CERT_PATH='/tls' DOCKER_TLS_VERIFY='1'");
  vi.stubEnv("DOCKER_CERT_PATH", "/tls");
  await check({ "docker:certPath": "/tls" });
});

test("an Engine that only `docker context use` has chosen is refused, unless the environment names it", async () => {
  await using other = await MockEngine.start({ "GET /info": { ID: "B", Name: "b" } });
  using folder = mkdtempDisposableSync(join(tmpdir(), "context-"));
  const meta = join(folder.path, "contexts/meta", hash("sha256", "colima"));
  mkdirSync(meta, { recursive: true });
  writeFileSync(join(meta, "meta.json"), JSON.stringify({ Endpoints: { docker: { Host: other.host } } }));
  writeFileSync(join(folder.path, "config.json"), JSON.stringify({ currentContext: "colima" }));
  vi.stubEnv("DOCKER_CONFIG", folder.path);
  vi.stubEnv("DOCKER_CONTEXT", "");
  vi.stubEnv("DOCKER_HOST", undefined);
  pulumi.runtime.setAllConfig({});
  await expect(refuseEngineMismatch(undefined)).rejects.toThrow(`export DOCKER_HOST='${other.host}'`);
  vi.stubEnv("DOCKER_HOST", other.host);
  await refuseEngineMismatch(undefined);
});
