import { expect, test } from "vitest";
import { ContainerNotRunning, HostUnreachable } from "../../../src/docker/container.ts";
import { ServerUnavailable } from "../../../src/postgres/connections.ts";
import { isServerDown } from "../../../src/postgres/readings.ts";

test.each([
  [new ContainerNotRunning("pg-1", "there is no such container"), true],
  [new ServerUnavailable("pg-1", "the server is not running"), true],
  [new ServerUnavailable("pg-1", "starting up", { cause: { code: "57P03" } }), true],
  [new ServerUnavailable("pg-1", "too many clients", { cause: { code: "53300" } }), false],
  [new ServerUnavailable("pg-1", "timeout expired"), false],
  [new HostUnreachable("pg-1", "host a does not answer"), false],
])("%s shows that the server is down: %s", (error, isDown) => {
  expect(isServerDown(error)).toBe(isDown);
});
