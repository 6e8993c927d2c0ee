import { expect, test } from "vitest";
import type { Declared } from "../../../src/model/change.ts";
import { withAddedChanges } from "../../../src/model/change.ts";
import { compareDeclarations } from "../../../src/plan/changes/compare.ts";
import { withReplacedContainers } from "../../../src/plan/changes/containerImpact.ts";
import { headline, renderMarkdown } from "../../../src/plan/changes/review.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { specEnvironment, specFromEnvironment } from "../../../src/plan/recordedSpec.ts";
import { fromPulumi } from "../../../src/plan/stackFile/fromPulumi.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

const nodes = [{ name: "pg-1" }, { name: "pg-2" }, { name: "pg-3" }];
function declared(config: Record<string, unknown>): Declared {
  const spec = validateSpec({ stack: "test", config: { mode: "quorum", nodes, ...config }, secure: [] });
  return { spec, plan: planCluster(spec) };
}

test("a new stack file creates a cluster, and deleting one is refused", () => {
  const stack = declared({});
  expect(compareDeclarations(undefined, stack).list).toMatchObject([
    { cost: "create", nodes: ["pg-1", "pg-2", "pg-3"] },
  ]);
  expect(compareDeclarations(stack, undefined).list).toMatchObject([
    { cost: "refused", danger: expect.stringContaining("destroy") },
  ]);
  expect(compareDeclarations(stack, stack).list).toEqual([]);
});

test("a changed default in the code is a change, too", () => {
  const before = declared({});
  const scopes = before.plan.scopes.map((scope) => ({ ...scope, settings: scope.settings.replace("60s", "90s") }));
  const after = { ...before, plan: { ...before.plan, scopes } };
  expect(compareDeclarations(before, after).list).toMatchObject([
    { cost: "reload", text: "archive_timeout = 90s (was 60s)" },
  ]);
});

test("a replaced container is reported exactly once, even if no edit explains it", () => {
  const before = declared({});
  const names = ["pg-1", "pg-2", "pg-3"];
  const all = { arbiter: ["image"], proxy: ["image"], ...Object.fromEntries(names.map((name) => [name, ["image"]])) };
  expect(withReplacedContainers(compareDeclarations(before, before), before.plan, all).list).toMatchObject([
    { cost: "proxy", nodes: ["proxy"], byCode: true },
    { cost: "replace", nodes: [], text: "container changed: image", byCode: true },
    { cost: "service", nodes: ["arbiter"] },
  ]);
  const edited = compareDeclarations(before, declared({ port: 6000, resources: { shmSize: "1GB" } }));
  const changedArgs = { proxy: ["ports"], ...Object.fromEntries(names.map((name) => [name, ["shmSize"]])) };
  expect(withReplacedContainers(edited, before.plan, changedArgs)).toEqual(edited);
  // Newer packages replace the nodes, and the proxy that all clients connect to.
  const updated = compareDeclarations(before, declared({ updated: "2026-12-20" }));
  expect(updated.list.map(({ cost }) => cost)).toEqual(["proxy", "replace", "service", "service"]);
  expect(withReplacedContainers(updated, before.plan, all)).toEqual(updated);
  const nodesOnly = { ...updated, list: updated.list.filter(({ cost }) => cost === "replace") };
  expect(withReplacedContainers(nodesOnly, before.plan, all).list).toMatchObject([
    { cost: "proxy", nodes: ["proxy"] },
    {},
    { cost: "service", nodes: ["arbiter"] },
  ]);
});

test("a changed subnet causes downtime; without the key, the network keeps its subnet", () => {
  const [chosen, declaredOne] = [declared({}), declared({ subnet: "10.80.0.0/24" })];
  expect(compareDeclarations(chosen, declaredOne).list).toMatchObject([
    { cost: "network", text: "subnet = 10.80.0.0/24 (was none)" },
  ]);
  expect(compareDeclarations(declaredOne, chosen).list).toEqual([]);
});

test("data loss is listed first, with the command that prevents it, and is marked in a pull request", () => {
  const loss = {
    cost: "loss",
    nodes: ["pg-1"],
    text: "unlogged tables of app: import",
    danger: "to keep them: …",
  } as const;
  const changes = withAddedChanges(compareDeclarations(declared({}), declared({ resources: { shmSize: "1GB" } })), [
    loss,
  ]);
  expect(changes.list.map(({ cost }) => cost)).toEqual(["loss", "replace"]);
  const review = { stack: "test", nodes: 3, changes, texts: [] };
  expect(headline(review)).toMatch(/^some data is lost; rolling update of 3 nodes/);
  expect(renderMarkdown([review])).toMatch(/⚠️ [\s\S]*to keep them: …/);
});

test("the headline says that replacing the pool disconnects its clients", () => {
  const changes = withAddedChanges(compareDeclarations(declared({}), declared({})), [
    { cost: "pool", nodes: [], text: "port" },
  ]);
  expect(headline({ stack: "test", nodes: 3, changes, texts: [] })).toBe("clients of the pool are disconnected once");
});

test("no container gets a port that another one still has", () => {
  const hosts = ["a", "b", "c"].map((name, index) => ({ name, address: `10.0.0.${index}`, docker: `ssh://${name}` }));
  const on = (...names: string[]) => {
    const own = names.map((name) => ({ name, host: "a" }));
    return declared({ hosts, nodes: [...own, { name: "pg-9", host: "b" }] });
  };
  const refusals = (before: Declared, after: Declared) =>
    compareDeclarations(before, after).list.flatMap(({ cost, text, danger }) =>
      cost === "refused" ? [`${text}: ${danger}`] : [],
    );
  const [first, second] = [on("pg-1", "pg-2"), on("pg-2", "pg-1")];
  expect(refusals(first, second)).toEqual([
    "pg-2 would get port 7404, which pg-1 still has: ports are assigned in the order of `nodes`: declare pg-2 after pg-1",
  ]);
  // Removed nodes have stopped by then, and the other nodes take the freed ports in order.
  for (const after of [on("pg-2"), on("pg-3", "pg-2"), on("pg-1", "pg-3"), on("pg-1", "pg-2", "pg-3")]) {
    expect(refusals(first, after)).toEqual([]);
  }
  const pooled = declared({ port: 6000, pooling: { port: 6002 } });
  expect(refusals(pooled, declared({ port: 6002, pooling: { port: 6000 } }))).toEqual([]);
  expect(refusals(pooled, declared({ port: 6002 }))).toEqual([]);
  expect(refusals(pooled, declared({ port: 6001, readOnlyPort: 6000, pooling: { port: 6002 } }))).toEqual([]);
});

test("an older declaration does not replace secrets that clients have", () => {
  const edit = (was: object, is: object) =>
    compareDeclarations(declared({ rotation: was }), declared({ rotation: is })).list;
  const danger = expect.stringContaining("rotation: { passwords: 2, certificates: 1, ca: 1, retiredCa: 0 }");
  expect(edit({ passwords: 2 }, {})).toMatchObject([
    { cost: "refused", text: "rotation.passwords = 1 (was 2)", danger },
  ]);
  expect(edit({ ca: 2, retiredCa: 1 }, {})).toMatchObject([{ cost: "refused", text: "rotation.ca = 1 (was 2)" }]);
  // Until a rotation is finished, the old CA still exists.
  expect(edit({ ca: 2, certificates: 2 }, {})).toMatchObject([{ cost: "reload" }]);
});

test("an edit of fastFailover is a reload, and disabling it states the longer downtime", () => {
  const [on, off] = [declared({}), declared({ fastFailover: false })];
  expect(declared({ fastFailover: true })).toEqual(on);
  expect(compareDeclarations(on, off).list).toMatchObject([
    { cost: "reload", text: "fastFailover = false (was true)", danger: expect.stringContaining("about 25 s") },
  ]);
  expect(compareDeclarations(off, on).list).toEqual([
    { cost: "reload", nodes: [], text: "fastFailover = true (was false)" },
  ]);
  const inAsync = compareDeclarations(declared({ mode: "async" }), declared({ mode: "async", fastFailover: false }));
  expect(inAsync.list.map(({ danger }) => danger)).toEqual([undefined]);
});

test("fastFailover passes through Pulumi's config and state, where its default is not recorded", () => {
  const { config } = fromPulumi("test", "p", { "p:fastFailover": "false", "p:database": "false" }, undefined);
  expect(config).toEqual({ fastFailover: false, database: "false" });
  expect(specFromEnvironment(specEnvironment(declared({ fastFailover: false }).spec)).fastFailover).toBe(false);
  expect(specFromEnvironment(specEnvironment(declared({}).spec))).not.toHaveProperty("fastFailover");
});
