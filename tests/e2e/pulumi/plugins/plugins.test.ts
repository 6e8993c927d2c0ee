import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer as createTcpServer } from "node:net";
import { join } from "node:path";
import { connect, createServer } from "node:tls";
import Docker from "dockerode";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { until } from "../../../../src/util/until.ts";
import { freePorts } from "../../../support/cluster.ts";
import { givenHome, hasStandIns, installStandIns } from "../../../support/standIns.ts";
import { stepOn, TemporaryProject } from "./project.ts";

// The same tests pass with the official plugins, in a PULUMI_HOME that has them: they are the reference.
const engine = new Docker();
const standIns = await hasStandIns(givenHome());

describe("docker, random and tls", () => {
  let project: TemporaryProject;
  beforeAll(async () => {
    project = await TemporaryProject.create();
    await project.run("up", "base");
  });
  afterAll(() => project?.[Symbol.asyncDispose]());
  const container = () => engine.getContainer(`${project.prefix}-container`);

  test("a container is as declared", async () => {
    const { Config, HostConfig, NetworkSettings, State } = await container().inspect();
    expect(State.Running).toBe(true);
    expect(Config).toMatchObject({ Hostname: "before", User: "nobody", Cmd: ["sleep", "infinity"], StopTimeout: 7 });
    expect(Config.Labels).toMatchObject({ "org.example.a": "1", "org.example.b": "constant" });
    expect(Config.Healthcheck).toMatchObject({ Test: ["CMD", "true"], Interval: 1e9, Timeout: 90e9, StartPeriod: 5e8 });
    expect(HostConfig).toMatchObject({
      RestartPolicy: { Name: "unless-stopped" },
      Memory: 128 << 20,
      MemorySwap: 128 << 20,
      ShmSize: 80 << 20,
      CpuQuota: 150_000,
      CapDrop: ["ALL"],
      SecurityOpt: ["no-new-privileges:true"],
      ReadonlyRootfs: true,
      Tmpfs: { "/scratch": "size=1m" },
      Sysctls: { "net.ipv4.tcp_keepalive_time": "10" },
      LogConfig: { Type: "json-file", Config: { "max-size": "10m", "max-file": "3" } },
    });
    const volume = `${project.prefix}-volume`;
    expect([...(HostConfig.Binds ?? [])].sort()).toEqual([`${volume}:/data:rw`, `${volume}:/read:ro`]);
    const networks = Object.entries(NetworkSettings.Networks);
    expect(networks.map(([name]) => name)).toEqual([`${project.prefix}-network`]);
    expect(networks[0]?.[1].Aliases).toEqual(expect.arrayContaining(["one", "two"]));
  });

  test("certificates work in a mutual TLS handshake, for the names that they have, and no others", async () => {
    const { ca, certificate, key, password } = await project.outputs();
    expect(password).toMatch(/^[A-Za-z0-9]{32}$/);
    expect(new X509Certificate(ca).ca).toBe(true);
    const identity = { ca, cert: certificate, key };
    const server = createServer({ ...identity, requestCert: true, rejectUnauthorized: true }, (socket) => socket.end());
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as { port: number };
    const handshake = async (servername: string) => {
      const socket = connect({ ...identity, host: "127.0.0.1", port, servername });
      await once(socket, "secureConnect"); // rejects on "error"
      socket.destroy();
    };
    try {
      await handshake("node.example.internal");
      await expect(handshake("elsewhere")).rejects.toThrow(/does not match certificate's altnames/);
    } finally {
      server.close();
    }
  });

  test("passwords and private keys are secret in the state", async () => {
    const { password } = await project.outputs();
    const { text, resource } = await project.state();
    expect(text).not.toContain(password);
    expect(text).not.toContain("PRIVATE KEY");
    expect(resource("authority")?.outputs).toMatchObject({ privateKeyPem: { ciphertext: expect.anything() } });
  });

  test("an up without edits changes nothing, after a refresh as well", async () => {
    expect(Object.keys((await project.run("up", "base")).changes)).toEqual(["same"]);
    expect(Object.keys((await project.run("refresh", "base")).changes)).toEqual(["same"]);
    expect(Object.keys((await project.run("preview", "base")).changes)).toEqual(["same"]);
  });

  test("what can be changed in place is changed in place", async () => {
    const before = await container().inspect();
    const run = await project.run("up", "inPlace");
    expect(run.changes).toMatchObject({ update: 3 });
    const step = stepOn(run, "container");
    expect(step.diffs?.toSorted()).toEqual(["destroyGraceSeconds", "memory", "memorySwap", "restart"]);
    const after = await container().inspect();
    expect([after.Id, after.State.StartedAt]).toEqual([before.Id, before.State.StartedAt]);
    expect(after.HostConfig).toMatchObject({ Memory: 192 << 20, RestartPolicy: { Name: "on-failure" } });
    await project.run("up", "base");
  });

  test("an edited health check counts as changed in place, although Docker cannot change it", async () => {
    const { detailedDiff } = stepOn(await project.run("preview", "healthcheck"), "container");
    expect(detailedDiff).toMatchObject({ "healthcheck.retries": { diffKind: "update" } });
  });

  test("every other edit replaces the resource", async () => {
    const run = await project.run("preview", "replacing");
    expect(stepOn(run, "container").keys?.map((key) => key.split(/[.[]/)[0])).toEqual(
      expect.arrayContaining(["command", "hostname", "labels", "logOpts", "networksAdvanced", "readOnly", "shmSize"]),
    );
    for (const name of ["password", "authority", "certificate"]) expect(stepOn(run, name).op, name).toBe("replace");
    expect(stepOn(run, "nodeKey").op).toBe("same");
  });

  test("a named resource is deleted before its replacement is created; a certificate due for renewal is replaced", async () => {
    const run = await project.run("preview", "later");
    for (const name of ["network", "volume", "container"]) {
      const order = run.steps.filter((step) => step.name === name).map(({ op }) => op);
      expect(order, name).toEqual(["delete-replaced", "replace", "create-replacement"]);
    }
    expect(stepOn(run, "certificate")).toMatchObject({ op: "replace", keys: ["readyForRenewal"] });
  });

  test("a refresh detects manual changes, and the next up repairs them", async () => {
    await container().update({ Memory: 96 << 20, MemorySwap: 96 << 20 });
    await container().stop({ t: 0 });
    await project.run("refresh", "base");
    expect(stepOn(await project.run("up", "base"), "container")).toMatchObject({ op: "update" });
    expect(await container().inspect()).toMatchObject({ State: { Running: true }, HostConfig: { Memory: 128 << 20 } });
    await container().remove({ force: true });
    expect((await project.run("refresh", "base")).changes).toMatchObject({ delete: 1 });
    expect((await project.run("up", "base")).changes).toMatchObject({ create: 1 });
  });

  test("a container that cannot start is recorded with the error, and replaced by the next up", async () => {
    const holder = createTcpServer().listen(0, "127.0.0.1");
    await once(holder, "listening");
    process.env.PORT = String((holder.address() as { port: number }).port);
    const failed = await project.start("up", "taken").ended;
    holder.close();
    expect(failed.code).not.toBe(0);
    expect(failed.output).toMatch(/Unable to start container: .*(port is already allocated|address already in use)/);
    expect((await project.state()).resource("taken")).toMatchObject({ initErrors: [expect.any(String)] });
    expect(stepOn(await project.run("up", "taken"), "taken").op).toBe("replace");
  });
});

describe("command and the language host", () => {
  let project: TemporaryProject;
  beforeAll(async () => {
    project = await TemporaryProject.create();
    await project.pulumi("", "config", "set", "--stack", "test", "plain", "a: b");
    await project.pulumi("", "config", "set", "--stack", "test", "hidden", "canary-config", "--secret");
    await project.run("up", "commands");
  });
  afterAll(() => project?.[Symbol.asyncDispose]());

  test("a command gets its environment and stdin, a program its config; secrets stay secret", async () => {
    const outputs = { all: "create plain stdin", stderr: "to stderr", plain: "a: b", hidden: "canary-config" };
    expect(await project.outputs()).toEqual(outputs);
    const { text, resource } = await project.state();
    expect(text).not.toContain("canary");
    expect(resource("all")?.outputs.environment).toMatchObject({
      PLAIN: "plain",
      HIDDEN: { ciphertext: expect.anything() },
    });
  });

  test("an edited text shows as a line diff; an ignored one not at all", async () => {
    const run = await project.run("preview", "edited", "--diff");
    expect(run.output.replaceAll(/ +$/gm, "")).toMatch(
      /~ environment: \{\n\s+~ TEXT:\n\s+first\n\s+- second old\n\s+\+ second new\n\s+third\n/,
    );
    expect(run.output).not.toContain("canary");
    expect(run.changes).toMatchObject({ update: 1 });
    await project.run("up", "edited");
    expect((await project.outputs()).all).toBe("update after create plain stdin");
  });

  test("a failed create is not recorded, a failed update keeps the old inputs, so that the next up runs it again", async () => {
    const failed = await project.start("up", "bad").ended;
    expect(failed.output).toMatch(/exit status 3: running "echo why >&2; exit \$FAIL":\n\s*why/);
    expect((await project.state()).resource("failing")).toBeUndefined();
    await project.run("up", "good");
    expect(await readFile(join(project.directory, "deleted"), "utf8")).toMatch(/^delete after update after/);
    expect((await project.start("up", "bad").ended).code).not.toBe(0);
    expect((await project.state()).resource("failing")?.inputs.environment).toEqual({ FAIL: "0" });
  });

  test("a command's output is shown at once, and Ctrl-C stops the command", async () => {
    const running = project.start("up", "endless");
    await running.seen(/started/);
    const pid = Number(await readFile(join(project.directory, "pid"), "utf8"));
    running.process.kill("SIGINT");
    expect((await running.ended).code).not.toBe(0);
    const gone = async () => {
      try {
        process.kill(pid, 0);
      } catch {
        return true;
      }
    };
    await until(gone, { timeout: 10_000, onTimeout: () => new Error(`process ${pid} still runs`) });
  });

  test("an error of the program is shown once, and fails the run", async () => {
    const { code, output } = await project.start("preview", "throws").ended;
    expect(code).not.toBe(0);
    expect(output.match(/Error: the program's own error/g)).toHaveLength(1);
  });

  test.runIf(standIns)("what is not supported is refused by name", async () => {
    const { output } = await project.start("preview", "unsupported").ended;
    expect(output).toContain('property "internal" is not supported by the stand-ins');
  });
});

test("the stand-ins share the language host's process, also when a refresh starts them before the program", async () => {
  await using project = await TemporaryProject.create();
  project.home = await installStandIns(join(project.directory, "home"));
  await project.run("up", "good");
  await project.run("up", "parent", "--refresh");
  expect((await project.outputs()).parent).toContain("main.ts nodejs");
});

test("the order of ports matters only if a container port is published twice", async () => {
  await using project = await TemporaryProject.create();
  const first = await freePorts();
  for (const [second, expected] of [
    [2, ["same", "same"]],
    [1, ["replace", "same"]],
  ] as const) {
    const ports = [1, second].map((internal, index) => ({ internal, external: first + index, ip: "127.0.0.1" }));
    const run = async (verb: "up" | "preview", declared: typeof ports) => {
      process.env.PORTS = JSON.stringify(declared);
      return stepOn(await project.run(verb, "ports"), "ports").op;
    };
    await run("up", ports);
    expect([await run("preview", ports), await run("preview", ports.toReversed())].toSorted()).toEqual(expected);
  }
});

/** A machine may gain or lose access to the official plugins. */
describe.skipIf(standIns)("a state is handed over without a change", () => {
  test.each(["to the official plugins", "to the stand-ins"])("%s", async (direction) => {
    await using project = await TemporaryProject.create();
    const other = await installStandIns(join(project.directory, "home"));
    const homes = direction === "to the stand-ins" ? [project.home, other] : [other, project.home];
    project.home = homes[0]!;
    await project.run("up", "base");
    project.home = homes[1]!;
    const { changes, output } = await project.run("preview", "base", "--diff");
    expect(Object.keys(changes), output).toEqual(["same"]);
    expect(Object.keys((await project.run("preview", "base", "--refresh")).changes)).toEqual(["same"]);
    // And back, after the other plugins have written the state.
    await project.run("up", "inPlace");
    await project.run("refresh", "inPlace");
    project.home = homes[0]!;
    expect(Object.keys((await project.run("preview", "inPlace")).changes)).toEqual(["same"]);
    expect(Object.keys((await project.run("refresh", "inPlace")).changes)).toEqual(["same"]);
  });
});
