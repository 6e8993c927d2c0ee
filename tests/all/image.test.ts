import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { buildImage, imageOf } from "../../src/place/buildImage.ts";
import { engineAt } from "../../src/place/engineAt.ts";
import { ThrowAwayContainer } from "../../src/place/throwAway.ts";
import { provideDebian } from "../integration/support/newerDebian.ts";

/** Runs a command in the cluster's image, without a cluster. Returns the lines that it prints. */
async function inImage(command: readonly string[], input = "", postgres = 17): Promise<string[]> {
  await provideDebian(postgres);
  const image = imageOf({ stack: "catalogue", postgres });
  await buildImage(engineAt(), image, () => {});
  const place = { stack: "catalogue", purpose: "test", image: image.name, network: "none" };
  await using scratch = await ThrowAwayContainer.start(place);
  return (await scratch.container.run(command, input)).trimEnd().split("\n");
}

const againstServer = (name: string) =>
  inImage(
    ["env", "PYTHONPATH=/usr/local/lib/postgres-cluster", "python3", "-", name],
    readFileSync(join(import.meta.dirname, "image", "servers.py"), "utf8"),
  );

test("a webhook with a certificate from a home-made CA is trusted with `notify.ca`, and only then", async () => {
  expect(await againstServer("notify")).toEqual(["delivered", expect.stringContaining("CERTIFICATE_VERIFY_FAILED")]);
});

test("requests that a bucket answers with 429 or 408 are repeated", async () => {
  expect(await againstServer("throttled")).toEqual(["{'.': {'type': 'path'}}", "''", "missing stanza path"]);
});

test("without a memory cgroup, a query's memory is bounded by the machine's", async () => {
  const script = "sed s,/sys/fs/cgroup,/nonexistent,g /usr/local/bin/memory-bound | sh; grep MemTotal /proc/meminfo";
  const [bound, total] = (await inImage(["sh", "-c", script])).map((line) => Number(/\d+/.exec(line)));
  expect(bound).toBe(Math.floor((total! * 9) / 10));
});

test.each([17, 18])("PostgreSQL %i has JIT compilation", async (version) => {
  const single = ["postgres", "--single", "-D", "/usr/local/share/trial", "-c", "jit=on", "postgres"];
  expect((await inImage(single, "select pg_jit_available()\n", version)).join()).toContain('pg_jit_available = "t"');
});
