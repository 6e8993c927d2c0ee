import { expect, test } from "vitest";
import { planCluster } from "../../../src/core/planCluster.ts";
import { parseStackFile } from "../../../src/core/read/fromFile.ts";
import { validateSpec } from "../../../src/core/read/validate.ts";
import { shutDoors } from "../../../src/health/status.ts";

const hosts = ["a", "b", "c"].map((name, at) => `{ name: ${name}, address: 10.0.0.1${at}, docker: "ssh://${name}" }`);
const keys = ["mode: async", `hosts: [${hosts}]`, "nodes: [{ name: pg-1, host: a }]"];
const text = `config: { ${keys.map((key) => `postgres-cluster:${key}`).join(", ")} }`;
const plan = planCluster(validateSpec(parseStackFile("unit", text)));

test("a host whose proxy runs and lets nobody in is a fault, though another one does", () => {
  const containers = {
    "proxy-a": { state: "running" },
    "proxy-b": { state: "running" },
    "proxy-c": { state: "exited" },
  };
  const doors = [{ from: 0, to: 1 }, { noAnswer: "timeout expired" }, { noAnswer: "refused" }];
  expect(shutDoors({ plan, containers }, doors)).toMatchObject([
    { ok: false, node: "proxy-b", detail: "no client gets in at 10.0.0.11:5440: timeout expired" },
  ]);
});
