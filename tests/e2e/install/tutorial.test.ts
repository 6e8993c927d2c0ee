import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, statSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import Docker from "dockerode";
import { expect, test } from "vitest";
import { projectDir } from "../../../src/util/project.ts";
import { patternOf, type Step, scriptOf, stepsOf } from "../../support/documented.ts";
import { environmentOfNewUser } from "../../support/environment.ts";

/** The README's quick start and the tutorial, as they are written: in a fresh checkout, with an empty home, and not as root. */

const read = (file: string) => readFileSync(join(projectDir, file), "utf8");

test("the README's quick start ends with a verified cluster and a prompt", async () => {
  const [first, ...others] = stepsOf(/^## Quick start\n(.*?)^## /ms.exec(read("README.md"))![1]!);
  const [up, tests] = first!.commands.trim().split("\n");
  // The quick start's test command is not run here: CI runs it.
  expect(read(".ci/run")).toContain(tests!.replace(/ *#.*/, ""));
  expect(others).not.toEqual([]);
  const verified = { commands: `${up}\n`, output: ["… replication works: …"], exitCode: 0 };
  await runSteps("quorum", [verified, ...others]);
});

test("the tutorial prints what it says", async () => {
  const steps = stepsOf(read("docs/tutorial.md"));
  expect(steps.filter(({ output }) => output.length === 0)).toEqual([]);
  await runSteps("tutorial", steps);
});

async function runSteps(stack: string, steps: readonly Step[]): Promise<void> {
  // The documents name their stack, and everything of that name is removed afterwards.
  const docker = new Docker();
  const containers = (await docker.listContainers({ all: true })).map(({ Names }) => Names[0]!.slice(1));
  const others = [...((await docker.listVolumes()).Volumes ?? []), ...(await docker.listNetworks())].map(
    ({ Name }) => Name,
  );
  const taken = [...containers, ...others].filter((name) => name === stack || name.startsWith(`${stack}-`));
  expect(
    taken,
    `This test needs a Docker Engine without a stack ${stack}; choose another one with DOCKER_HOST`,
  ).toEqual([]);

  const home = mkdtempSync(join(tmpdir(), `postgres-cluster-${stack}-`));
  const reaper = spawn(process.execPath, [join(projectDir, "tests/support/reaper.ts"), stack, home], {
    detached: true,
    stdio: ["pipe", "ignore", "inherit"],
  });
  try {
    const cwd = checkOut(home);
    const [program, ...args] = [...asOrdinaryUser(home), "bash", "-c", scriptOf(steps)];
    const shell = spawn(program!, args, {
      cwd,
      env: { ...environmentOfNewUser(), HOME: home },
      detached: true,
      stdio: ["ignore", "pipe", "inherit"],
    });
    reaper.stdin.write(`+${shell.pid}\n`);
    const [printed, [exitCode]] = await Promise.all([text(shell.stdout), once(shell, "close")]);
    const outputs = printed.split("\u001e");
    expect(exitCode, `${steps[outputs.length - 1]?.commands}\n${outputs.at(-1)}`).toBe(0);
    for (const [index, { commands, output }] of steps.entries()) {
      expect.soft(outputs[index], commands).toMatch(patternOf(output));
    }
  } finally {
    reaper.stdin.end();
    await once(reaper, "exit");
  }
}

function checkOut(home: string): string {
  const checkout = join(home, "postgres-cluster");
  mkdirSync(checkout);
  execFileSync("bash", ["-c", 'git ls-files -z | tar -c --null -T - | tar -x -C "$0"', checkout], { cwd: projectDir });
  // Where Pulumi can't be downloaded, its CLI takes minutes to build.
  const built = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "postgres-cluster");
  if (existsSync(built)) cpSync(built, join(home, ".cache", "postgres-cluster"), { recursive: true });
  return checkout;
}

/** A command prefix that switches root to a user whose only privilege is the group of Docker's socket. */
function asOrdinaryUser(home: string): readonly string[] {
  if (process.getuid!() !== 0) return [];
  const socket = process.env.DOCKER_HOST?.replace("unix://", "") ?? "/var/run/docker.sock";
  execFileSync("chown", ["-R", "nobody:", home]);
  return ["setpriv", "--reuid=nobody", "--regid=nogroup", `--groups=${statSync(socket).gid}`];
}
