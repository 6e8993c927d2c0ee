import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { hasMemoryHeadroom } from "../../../src/observe/crashes.ts";
import { replaceFile } from "../../../src/util/replaceFile.ts";
import { imageDir, pythonEnv } from "./sources.ts";

/** In the formats of the kernel's admin guide: cgroup-v2.rst, and cgroup-v1/memory.rst. */
const beforeLinux519 = {
  "memory.current": "314572800",
  "memory.max": "1048576000",
  "memory.stat":
    "anon 157286400\nfile 146800640\nshmem 0\ninactive_anon 4096\ninactive_file 104857600\nactive_file 41943040",
  "memory.events": "low 0\nhigh 0\nmax 712\noom 5\noom_kill 2\noom_group_kill 0",
};
const version2 = { ...beforeLinux519, "memory.peak": "524288000" };
const version1 = {
  "memory/memory.usage_in_bytes": "314572800",
  "memory/memory.limit_in_bytes": "1048576000",
  "memory/memory.max_usage_in_bytes": "524288000",
  "memory/memory.stat": "cache 146800640\ninactive_file 4096\ntotal_inactive_file 104857600",
  "memory/memory.oom_control": "oom_kill_disable 0\nunder_oom 0\noom_kill 2",
};

/** Runs each of the three readers on these files. The machine has 2,000 MiB. */
async function read(files: Readonly<Record<string, string>>) {
  using group = mkdtempDisposableSync(join(tmpdir(), "cgroup-"));
  for (const [name, text] of Object.entries({ ...files, meminfo: "MemTotal:        2048000 kB" }))
    replaceFile(join(group.path, name), `${text}\n`);
  const shell = (script: string) => {
    const args = ["-c", script.replaceAll(/\/sys\/fs\/cgroup|\/proc/g, group.path)];
    const { status, stdout, stderr } = spawnSync("sh", args, { encoding: "utf8" });
    return { exitCode: status!, stdout, stderr };
  };
  const python = `import json, sys, node_metrics
print(json.dumps({each.name: each.value for each in node_metrics.memory_metrics(sys.argv[1])}))`;
  return {
    metrics: JSON.parse(execFileSync("python3", ["-c", python, group.path], { env: pythonEnv, encoding: "utf8" })),
    boundMiB: Number(shell(readFileSync(join(imageDir, "node/memory-bound"), "utf8")).stdout) / 1024,
    hasHeadroom: await hasMemoryHeadroom({ exec: async (command) => shell(command.at(-1)!) }),
  };
}

const usage = { memory_used_bytes: 200 * 2 ** 20, memory_kills_total: 2 };
const limited = { ...usage, memory_limit_bytes: 1000 * 2 ** 20 };

test.each([
  ["cgroup v1", version1, limited, 900, true],
  ["cgroup v2", version2, limited, 900, true],
  ["cgroup v2 at its limit", { ...version2, "memory.peak": "1048576000" }, limited, 900, false],
  ["cgroup v2 without memory.peak", beforeLinux519, limited, 900, false],
  ["cgroup v2 without a limit", { ...version2, "memory.max": "max" }, usage, 1800, false],
  ["no memory controller", {}, {}, 1800, false],
])(
  "memory metrics, a query's bound and the headroom after an OOM kill: %s",
  async (_, files, metrics, boundMiB, hasHeadroom) => {
    expect(await read(files)).toEqual({ metrics, boundMiB, hasHeadroom });
  },
);
