import { expect, test } from "vitest";
import { checkHosts } from "../../../src/docker/supportedEngine.ts";
import type { HostSpec } from "../../../src/model/clusterSpec.ts";
import { readEngineVersion } from "../../../src/toolchain/installDocker.ts";
import { MockEngine } from "../../support/mockEngine.ts";
import { podman, snap } from "../../support/unsupportedEngines.ts";

const host = (name: string, docker: string) => ({ name, address: "10.0.0.1", docker }) as HostSpec;

test.each([
  ["Podman 5.8.2", podman],
  ["Docker's snap", snap],
  ["Docker's snap", { "GET /info": { ...snap["GET /info"], DockerRootDir: "/mnt/docker" } }],
])("%s is refused by name, as the Engine in use and as one of several hosts", async (name, answers) => {
  await using refused = await MockEngine.start(answers);
  await using fine = await MockEngine.start({ "GET /info": {} });
  await expect(readEngineVersion(refused.host)).rejects.toThrow(
    `The container engine in use is ${name}, which is not supported`,
  );
  await expect(checkHosts([host("a", fine.host), host("b", refused.host)])).rejects.toThrow(
    `The container engine of host b (${refused.host}) is ${name}`,
  );
});

test("the snap is accepted where no AppArmor confines it", async () => {
  const info = { ...snap["GET /info"], SecurityOptions: ["name=seccomp,profile=builtin"] };
  await using engine = await MockEngine.start({ "GET /info": info });
  expect(await readEngineVersion(engine.host)).toBe("x");
});

test("a host without a memory cgroup gets a warning, and an unreachable one is skipped", async () => {
  await using limiting = await MockEngine.start({ "GET /info": { MemoryLimit: true } });
  await using lacking = await MockEngine.start({ "GET /info": { MemoryLimit: false } });
  const hosts = [host("a", limiting.host), host("b", lacking.host), host("c", `unix://${limiting.folder}/absent.sock`)];
  expect(await checkHosts(hosts)).toEqual([expect.stringMatching(/^Docker on host b has no memory cgroup/)]);
});

test("`live-restore` gets a warning on a database host, whose reboot would be no switchover", async () => {
  await using engine = await MockEngine.start({ "GET /info": { LiveRestoreEnabled: true } });
  const hosts = [host("a", engine.host), { ...host("web", engine.host), role: "client" as const }];
  expect(await checkHosts(hosts)).toEqual([expect.stringMatching(/^Docker on host a has `live-restore` on/)]);
});
