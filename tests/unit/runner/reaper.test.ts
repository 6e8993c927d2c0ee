import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, test } from "vitest";
import { MockEngine } from "../../support/mockEngine.ts";

/** Runs the cleanup of the stack `shop` against an Engine that refuses to remove the stack's network. */
async function cleanUp(refusal: string, attached: object) {
  await using engine = await MockEngine.start({
    "GET /containers/json": [200, []],
    "GET /volumes": { Volumes: [] },
    "GET /networks": [200, [{ Id: "1", Name: "shop" }]],
    "GET /networks/1": { Containers: attached },
    "DELETE /networks/1": [403, { message: refusal }],
    "GET /images/json": [200, []],
  });
  const script = join(import.meta.dirname, "../../support/reaper.ts");
  const reaper = spawn(process.execPath, [script, "shop", join(engine.folder, "checkout")], {
    env: { DOCKER_HOST: engine.host },
    stdio: ["ignore", "ignore", "pipe"],
  });
  const [stderr, [exitCode]] = await Promise.all([text(reaper.stderr), once(reaper, "exit")]);
  return { exitCode, stderr };
}

const inUse = "error while removing network: network shop id 1 has active endpoints";

test("an empty network whose endpoints Docker has miscounted is reported, and fails no test", async () => {
  expect(await cleanUp(inUse, {})).toEqual({ exitCode: 0, stderr: expect.stringContaining("empty network shop") });
});

test.each([
  ["still has a container", inUse, { 2: { Name: "web" } }],
  ["is refused for another reason", "operation not permitted", {}],
])("a network that %s fails the cleanup", async (_, refusal, attached) => {
  expect(await cleanUp(refusal, attached)).toEqual({ exitCode: 1, stderr: expect.stringContaining(refusal) });
});
