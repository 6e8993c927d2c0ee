import { afterEach, expect, test, vi } from "vitest";
import type { ExecResult } from "../../../src/docker/container.ts";
import { Shell } from "../../../src/docker/shell.ts";
import { clientHosts } from "../../../src/features/clientHosts/runtime.ts";
import type { Evidence } from "../../../src/observe/evidence.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";
import { MockEngine } from "../../support/mockEngine.ts";

const success: ExecResult = { exitCode: 0, stdout: "", stderr: "" };
const asksForPassword: ExecResult = { ...success, exitCode: 2, stderr: "fe_sendauth: no password supplied" };

afterEach(() => vi.restoreAllMocks());

/** The finding for a client host whose containers run, given the results of its psql and of reading its files. */
async function examine(psql: ExecResult, files: ExecResult) {
  await using engine = await MockEngine.start({}, { State: { Status: "running", Running: true } });
  const hosts = [
    ...["a", "b", "c"].map((name, index) => ({ name, docker: `ssh://${name}`, address: `10.0.0.${index + 1}` })),
    { name: "web", docker: engine.host, address: "10.0.0.9", role: "client" },
  ];
  const nodes = ["a", "b"].map((host) => ({ name: `pg-${host}`, host }));
  const plan = planCluster(validateSpec({ stack: "shop", config: { mode: "async", hosts, nodes }, secure: [] }));
  vi.spyOn(Shell.prototype, "run").mockImplementation(async (script) => (script.includes("psql") ? psql : files));
  const observed = await clientHosts.observe!(plan, undefined as never);
  return clientHosts.examine!({ plan, ...observed } as Evidence)[0];
}

test("a client host passes if its proxy leads to a server that asks for a password", async () => {
  expect(await examine(asksForPassword, success)).toMatchObject({ ok: true, node: "web" });
});

test("a psql that ends without a message is no evidence that applications can connect", async () => {
  expect(await examine({ ...success, exitCode: 137 }, success)).toMatchObject({
    ok: false,
    detail: expect.stringMatching(/applications cannot connect .* exit code 137/),
  });
});

test("files that cannot be read do not count as current", async () => {
  expect(await examine(asksForPassword, { ...success, exitCode: 1, stderr: "Input/output error" })).toMatchObject({
    result: "unknown",
    detail: expect.stringMatching(/its files cannot be read.*Input\/output error/s),
  });
});
