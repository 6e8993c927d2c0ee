import { globSync } from "node:fs";
import { resolve } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { guards } from "../../../../src/operations/up/guards.ts";
import { checkEdit, checkTarget, readAhead } from "../../../../src/operations/up/preflight.ts";
import { planCluster } from "../../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../../src/plan/stackFile/validate.ts";
import type { StackState } from "../../../../src/pulumi/state.ts";
import { Unreadable } from "../../../../src/util/userError.ts";
import { type Answers, MockEngine } from "../../../support/mockEngine.ts";

afterEach(() => vi.unstubAllEnvs());

const emptyEngine: Answers = {
  "GET /info": { ID: "A", Name: "a", MemTotal: 2 ** 34 },
  "GET /containers/json": [200, []],
  "GET /networks": [200, []],
  "GET /volumes": { Volumes: [] },
};

/** The objection to a first `up`. */
async function objectionTo(answers: Answers, state = Promise.resolve<StackState>({ resources: [], pending: [] })) {
  await using engine = await MockEngine.start({ ...emptyEngine, ...answers });
  vi.stubEnv("DOCKER_HOST", engine.host);
  const spec = validateSpec({ stack: "guarded", config: { mode: "async", nodes: [{ name: "pg-1" }] }, secure: [] });
  const deployment = { spec, plan: planCluster(spec), state, isPreview: false, allowsDataLoss: false };
  const objection = (await checkTarget(deployment)).objection ?? (await checkEdit(deployment)).objection;
  expect(engine.asked.filter((request) => !request.startsWith("GET "))).toEqual([]);
  return objection;
}

test("a first `up` passes every guard", async () => {
  expect(await objectionTo({})).toBeUndefined();
});

test.each([...Object.keys(emptyEngine), "GET /containers/guarded-arbiter/archive"])(
  "`up` stops if %s fails",
  async (request) => {
    const objection = await objectionTo({ [request]: [500, { message: "I/O error" }] });
    expect(objection).toMatchObject({ result: "unknown", text: expect.stringContaining("I/O error") });
    expect(objection!.text).not.toMatch(/destroy|data.loss/i);
  },
);

test("an unreadable state is not taken for an empty one", async () => {
  const objection = await objectionTo({}, readAhead(Promise.reject(new Unreadable("access denied", "log in"))));
  expect(objection?.text).toMatch(/: access denied\nWhat to do: log in$/);
});

test("the guards of every feature are in the list", async () => {
  const modules = await Promise.all(globSync("src/features/*/preflight.ts").map((file) => import(resolve(file))));
  const exported = modules.flatMap((each) => Object.entries(each)).filter(([name]) => name.endsWith("Guards"));
  expect(exported).not.toEqual([]);
  for (const [name, value] of exported) expect(guards, name).toContain(value);
});
