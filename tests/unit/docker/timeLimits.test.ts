import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { engineAt } from "../../../src/docker/engine.ts";
import { Shell } from "../../../src/docker/shell.ts";
import { timeLimits } from "../../../src/docker/timeLimits.ts";

beforeAll(() => {
  const original = { ...timeLimits };
  Object.assign(timeLimits, { request: 1_000, silentEngine: 0 });
  return () => Object.assign(timeLimits, original);
});

/** A container whose Engine answers the first `answers` requests of an exec, and then hangs. */
async function onHangingEngine(name: string, answers: number): Promise<Container> {
  const server = createServer((_, response) => answers-- > 0 && response.end('{"Id": "1"}'));
  server.on("upgrade", (_, socket) => {
    if (answers-- > 0) socket.write("HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return new Container(name, engineAt(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`));
}

test.each([
  ["created", 0],
  ["started", 1],
  ["running", 2],
])("a command fails if Docker hangs when its exec is %s", { timeout: 60_000 }, async (name, answers) => {
  const [one, other] = [await onHangingEngine(name, answers), await onHangingEngine(name, answers)];
  const commands = [one.run(["true"]), Shell.in(other).run("true")];
  await Promise.all(commands.map((each) => expect(each).rejects.toThrow(`${name}: Docker did not answer within`)));
});
