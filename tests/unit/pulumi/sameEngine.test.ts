import { afterEach, expect, test, vi } from "vitest";
import type { Prepared } from "../../../src/pulumi/prepared.ts";
import { refuseOtherEngine } from "../../../src/pulumi/sameEngine.ts";
import { type Answers, MockEngine } from "../../support/mockEngine.ts";

afterEach(() => vi.unstubAllEnvs());

/** The refusal, if any, for a state that records `ENGINE`; an earlier version recorded none. */
async function refusal(ENGINE: string | undefined, responses: Answers = {}): Promise<string | undefined> {
  await using engine = await MockEngine.start({ "GET /info": { ID: "THIS:ONE", Name: "laptop" }, ...responses });
  vi.stubEnv("DOCKER_HOST", engine.host);
  const dockerHost = { host: engine.host, chosenBy: "DOCKER_HOST", source: "DOCKER_HOST" } as const;
  const resources = [
    ...(ENGINE ? [{ urn: "urn::engine", type: "command:local:Command", inputs: { environment: { ENGINE } } }] : []),
    { urn: "urn::network", type: "docker:index/network:Network", id: "itsnetwork" },
  ];
  const error: Error | undefined = await refuseOtherEngine({ dockerHost } as Prepared, "quorum", resources).catch(
    (thrown) => thrown,
  );
  return error?.message;
}

test.each([
  ["", "OTHER:ONE (server)"],
  [" of a machine that was cloned", "THIS:ONE (server)"],
])("a cluster on another Engine%s is refused, and both Engines are named", async (_case, recorded) => {
  expect(await refusal(recorded)).toMatch(
    /another Docker Engine[\s\S]*:ONE \(server\)[\s\S]*THIS:ONE \(laptop\), chosen by DOCKER_HOST/,
  );
});

const stackNetwork = { "GET /networks/itsnetwork": {} };
test.each([
  ["everything is gone from its own Engine", "THIS:ONE (laptop)", {}],
  ["the machine has another name", "THIS:ONE (server)", stackNetwork],
  ["the Engine was reinstalled, and still has the stack's network", "OTHER:ONE (server)", stackNetwork],
  ["an earlier version has not recorded the Engine", undefined, {}],
])("a cluster is not refused where %s", async (_case, recorded, responses) => {
  expect(await refusal(recorded, responses)).toBeUndefined();
});

test("an Engine that does not identify itself is not taken for the cluster's", async () => {
  expect(await refusal("OTHER:ONE (server)", { "GET /info": [500, { message: "busy" }] })).toContain("does not answer");
});
