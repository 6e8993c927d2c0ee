import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { parse } from "yaml";
import { fileBackendFolder, findBackend } from "../../../src/pulumi/backend.ts";
import { isStale, listPulumiProcesses, readStackLocks, removeEmptySidecars } from "../../../src/pulumi/locks.ts";
import { createEncryptionSalt, findPassphrase, passphraseMatches } from "../../../src/pulumi/passphrase.ts";
import type { Prepared } from "../../../src/pulumi/prepared.ts";
import { diagnoseSecretsFailure, ensureStack, readStackConfig, withSalt } from "../../../src/pulumi/stack.ts";
import { parseStackState, readStackState } from "../../../src/pulumi/state.ts";
import { createProgress } from "../../../src/util/progress.ts";

let project: string;
beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), "stack-"));
});
afterEach(() => rmSync(project, { recursive: true }));

describe("the backend", () => {
  test("is PULUMI_BACKEND_URL, else what the user logged in to, else a folder of the project", () => {
    const own = { url: "file:///p/.pulumi-state?metadata=skip", chosenBy: "default", folder: "/p/.pulumi-state" };
    expect(findBackend("/p", {}, [project])).toEqual(own);
    writeFileSync(join(project, "credentials.json"), JSON.stringify({ accessTokens: {} }));
    expect(findBackend("/p", {}, [project]).chosenBy).toBe("default");
    writeFileSync(join(project, "credentials.json"), JSON.stringify({ current: "s3://bucket" }));
    const login = { url: "s3://bucket", chosenBy: "pulumi login", folder: undefined };
    expect(findBackend("/p", {}, ["/absent", project])).toEqual(login);
    const env = { PULUMI_BACKEND_URL: "file://~/state" };
    expect(findBackend("/p", env, [project])).toMatchObject({ folder: join(homedir(), "state") });
  });

  test.each([
    ["file:///var/with%20space?no_tmp_dir=true", "/var/with space"],
    ["file://~", homedir()],
    ["file://./state", "/p/state"],
    ["https://api.pulumi.com", undefined],
  ])("the folder of %s is %s", (url, folder) => {
    expect(fileBackendFolder(url, "/p")).toBe(folder);
  });
});

describe("the passphrase", () => {
  test("is generated once, readable only by this user", () => {
    const { env, source } = findPassphrase(project, {});
    expect(env).toEqual({ PULUMI_CONFIG_PASSPHRASE_FILE: source });
    expect([statSync(source).mode & 0o777, statSync(join(source, "..")).mode & 0o777]).toEqual([0o600, 0o700]);
    const value = readFileSync(source, "utf8");
    expect(Buffer.from(value.trim(), "base64url")).toHaveLength(32);
    findPassphrase(project, {});
    expect(readFileSync(source, "utf8")).toBe(value);
  });

  test("is the caller's where set, also when empty, and then none is generated", () => {
    expect(findPassphrase(project, { PULUMI_CONFIG_PASSPHRASE: "" }).env).toEqual({ PULUMI_CONFIG_PASSPHRASE: "" });
    const absent = { PULUMI_CONFIG_PASSPHRASE_FILE: "/absent" };
    expect(() => findPassphrase(project, absent)).toThrow("/absent, which does not exist");
    expect(existsSync(join(project, ".postgres-cluster"))).toBe(false);
  });

  test("matches the salt that was created with it, also one that Pulumi wrote, and no other", async () => {
    const passphrase = (value: string) => ({ env: { PULUMI_CONFIG_PASSPHRASE: value }, source: "test" });
    const byPulumi = "v1:QQFcfJjMGs8=:v1:hoYr2bSfR7y0qc4K:opjMH+72gVOF/COYFhfLJhfRqem/JA==";
    for (const salt of [byPulumi, await createEncryptionSalt(passphrase("abc"))]) {
      expect(await passphraseMatches(passphrase("abc"), salt)).toBe(true);
      expect(await passphraseMatches(passphrase("abd"), salt)).toBe(false);
    }
  });
});

describe("a stack's config file", () => {
  const write = (stack: string, text: string) => {
    mkdirSync(join(project, "configs"), { recursive: true });
    writeFileSync(join(project, "configs", `Pulumi.${stack}.yaml`), text);
  };

  test("with a secret encrypted under another salt is refused, with the command that sets it again", async () => {
    const passphrase = { env: { PULUMI_CONFIG_PASSPHRASE: "abc" }, source: "test" };
    const explain = (salt: string) => {
      const secure = "v1:J7OV15N/ZpW8u+6c:aalYBUM4XJxNBgn1T/CB8AA=";
      write("shop", `config:\n  p:port: 1\n  p:key: { secure: "${secure}" }\nencryptionsalt: ${salt}\n`);
      return diagnoseSecretsFailure({ project, passphrase } as Prepared, "shop");
    };
    await expect(
      explain("v1:riWPrFL7KO4=:v1:ZY6UdGjm87ZZZcmI:aBv5O8SeKjE1re55X1ZFK8nKusS6zQ=="),
    ).resolves.toBeUndefined();
    await expect(explain(await createEncryptionSalt(passphrase))).rejects.toThrow(
      "pulumi config set --secret p:key --stack shop",
    );
  });

  test("is read for its salt and secrets; if it does not exist, the error lists those that do", () => {
    write("quorum", "config: {}\nencryptionsalt: v1:a=:v1:b:c\n");
    write("async", "config:\n  p:key: {secure: v1:x}\n");
    expect(readStackConfig(project, "quorum")).toMatchObject({ encryptionSalt: "v1:a=:v1:b:c", hasSecrets: false });
    expect(readStackConfig(project, "async")).toMatchObject({ encryptionSalt: undefined, hasSecrets: true });
    expect(() => readStackConfig(project, "prod")).toThrow(/no stack "prod".*async, quorum/);
  });

  test.each([
    ["# mine\nconfig:\n\n  a:   {b: 1} # kept\n", "# mine\nencryptionsalt: S\nconfig:\n\n  a:   {b: 1} # kept\n"],
    ["encryptionsalt: old\nconfig: {}", "encryptionsalt: S\nconfig: {}"],
    ["\uFEFFconfig: {}\r\n", "\uFEFFencryptionsalt: S\r\nconfig: {}\r\n"],
    ["---\n  config: {}\n", "---\n  encryptionsalt: S\n  config: {}\n"],
    ["", "encryptionsalt: S\n"],
  ])("gets a salt as one line above its first key; every other byte stays (%j)", (text, expected) => {
    expect(withSalt(text, "S")).toBe(expected);
  });

  test("gets a salt as an entry if it is one mapping in braces", () => {
    expect(parse(withSalt('{"config": {"a": 1}}\n', "S"))).toEqual({ config: { a: 1 }, encryptionsalt: "S" });
  });
});

function readFromFile(text: string) {
  const stacks = join(project, ".pulumi/stacks/postgres-cluster");
  mkdirSync(stacks, { recursive: true });
  writeFileSync(join(stacks, "quorum.json"), text);
  return readStackState({ backend: { folder: project } } as Prepared, "quorum");
}

test.each([
  ["a state file", (latest: object) => readFromFile(JSON.stringify({ checkpoint: { latest } }))],
  ["an export", async (deployment: object) => parseStackState(JSON.stringify({ deployment }))],
])("resources and interrupted operations are read from %s", async (_source, read) => {
  const [resources, pending] = [[{ urn: "urn:net", id: "net" }], [{ type: "creating", resource: { urn: "urn:pg-1" } }]];
  expect(await read({ resources, pending_operations: pending })).toEqual({ resources, pending });
  expect(await read({ pending_operations: null })).toEqual({ resources: [], pending: [] });
});

test.each([
  ["", "empty"],
  ['{"checkpoint": {', "not valid JSON"],
  ["\0\0\0", "not valid JSON"],
])("a state file with %j is not taken for a stack without resources", async (text, problem) => {
  await expect(readFromFile(text)).rejects.toThrow(`quorum.json is ${problem}.\nWhat to do`);
});

describe("a lock on a stack", () => {
  const takenAt = Date.parse("2026-01-01T12:00:00Z");
  const lock = { pid: 42, username: "ann", hostname: "here", takenAt };

  const runs = (start: number, ...pids: number[]) => [{ pids, start }];
  test.each([
    ["its process is gone", runs(takenAt - 5000, 43), "here", true],
    ["its process runs since before the lock", runs(takenAt - 5000, 42), "here", false],
    ["its process runs in a container, which has its own pids", runs(takenAt - 5000, 7001, 42), "here", false],
    ["its process started at the same time, as exactly as the kernel knows", runs(takenAt + 1000, 42), "here", false],
    ["its process id was given to a later process", runs(takenAt + 60_000, 42), "here", true],
    ["not every process can be seen, as in a container", undefined, "here", false],
    ["it is another machine's", [], "elsewhere", false],
  ])("when %s", (_case, running, here, expected) => {
    expect(isStale(lock, running, here)).toBe(expected);
  });

  test("is held by a Pulumi process until that process exits", async () => {
    if (listPulumiProcesses() === undefined) return; // in a container
    const cli = join(project, "pulumi");
    copyFileSync("/bin/sleep", cli);
    const child = spawn(cli, ["60"]);
    await once(child, "spawn");
    const own = () => listPulumiProcesses()!.find(({ pids }) => pids.includes(child.pid!));
    expect(Math.abs(own()!.start - Date.now())).toBeLessThan(5000);
    child.kill("SIGKILL");
    await once(child, "exit");
    expect(own()).toBeUndefined();
  });

  test("is read per stack", () => {
    const locks = join(project, ".pulumi/locks/organization/postgres-cluster/quorum");
    mkdirSync(locks, { recursive: true });
    const { takenAt: _, ...written } = lock;
    writeFileSync(join(locks, "id.json"), JSON.stringify({ ...written, timestamp: "2026-01-01T12:00:00Z" }));
    const backend = { url: "", chosenBy: "default", folder: project } as const;
    expect([readStackLocks(backend, "quorum"), readStackLocks(backend, "async")]).toEqual([[lock], []]);
    writeFileSync(join(locks, "id.json"), "");
    expect(() => readStackLocks(backend, "quorum")).toThrow(`remove this lock: rm '${locks}/id.json'`);
  });
});

test("only the empty sidecars of a file backend are removed", () => {
  mkdirSync(join(project, "stacks"));
  for (const [name, text] of Object.entries({ "a.json": "", "a.json.attrs": "", "b.json.attrs": "{}" })) {
    writeFileSync(join(project, "stacks", name), text);
  }
  removeEmptySidecars(project);
  expect(readdirSync(join(project, "stacks")).sort()).toEqual(["a.json", "b.json.attrs"]);
});

test("an existing stack keeps its salt, whatever version control brings", async () => {
  const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-salt-"));
  const [configs, stacks] = [join(folder, "configs"), join(folder, ".pulumi", "stacks", "postgres-cluster")];
  for (const each of [configs, stacks]) mkdirSync(each, { recursive: true });
  const providers = { type: "passphrase", state: { salt: "its own" } };
  writeFileSync(
    join(stacks, "shop.json"),
    JSON.stringify({ checkpoint: { latest: { secrets_providers: providers } } }),
  );
  const file = join(configs, "Pulumi.shop.yaml");
  const prepared = { project: folder, backend: { folder } } as unknown as Prepared;
  for (const salt of ["", "encryptionsalt: another\n"]) {
    writeFileSync(file, `config: {}\n${salt}`);
    await ensureStack(prepared, "shop", createProgress());
    expect(readFileSync(file, "utf8")).toBe(
      salt ? "config: {}\nencryptionsalt: its own\n" : "encryptionsalt: its own\nconfig: {}\n",
    );
  }
  rmSync(folder, { recursive: true });
});

test("a stack in a bucket is only read, since it may be locked, and is created if it is missing", async () => {
  const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-bucket-"));
  mkdirSync(join(folder, "configs"));
  const cli = join(folder, "pulumi");
  const script = `echo "$2" >> asked; case "$*" in *export*new*) echo "error: no stack named 'new' found" >&2; exit 6;; esac`;
  writeFileSync(cli, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const prepared = { project: folder, backend: {}, pulumi: { cli } } as unknown as Prepared;
  for (const stack of ["shop", "new"]) {
    writeFileSync(join(folder, "configs", `Pulumi.${stack}.yaml`), "config: {}\n");
    await ensureStack(prepared, stack, createProgress());
  }
  expect(readFileSync(join(folder, "asked"), "utf8")).toBe("export\nexport\ninit\n");
  rmSync(folder, { recursive: true });
});
