import { rmSync } from "node:fs";
import { expect, test } from "vitest";
import { stringify } from "yaml";
import { modes } from "../../../../src/model/clusterSpec.ts";
import type { EditGenerator } from "../../../support/edits/generator.ts";
import type { Mapping } from "../../../support/edits/paths.ts";
import { Random } from "../../../support/edits/random.ts";
import { EditedCluster, type Run } from "./editedCluster.ts";
import { createFolders, deployFirstFile, type Topology } from "./firstFile.ts";
import { takeInventory } from "./inventory.ts";

const seeds = (process.env.TEST_SEED ?? "1,2").split(",").map(Number);
const length = Number(process.env.TEST_EDITS ?? 5);

/** Any twelve consecutive seeds have all topologies. */
const topologyOf = (seed: number): Topology => ({
  mode: modes[seed % 3]!,
  postgres: seed % 6 < 3 ? 17 : 18,
  hosts: seed % 12 < 6 ? 1 : 3,
});

/** Words of Pulumi and of the hooks, from the first step of an `up` to its last. */
const stopWords = [
  " updating",
  "configuration reloaded",
  "deleted original",
  " created",
  "running as primary",
  "settings written",
];

/** `history`: the applied files, oldest first. */
function chooseRuns(random: Random, generator: EditGenerator, history: readonly Mapping[]): Run[] {
  const current = history.at(-1)!;
  const file = random.chance(12) && history.length > 1 ? history.at(-2)! : generator.edit(current);
  const by = random.chance(75) ? "pulumi" : "npm";
  if (!random.chance(25)) return [{ file, by }];
  const signal = random.pick(["SIGINT", "SIGKILL"] as const);
  // Only the `up` command releases the lock that a killed Pulumi leaves in its backend.
  const nextBy = signal === "SIGKILL" ? "npm" : by;
  return [
    { file, by, interrupt: { words: random.pick(stopWords), signal } },
    { file: random.pick([file, current, generator.edit(file)]), by: nextBy },
    { file, by: nextBy }, // if that is refused
  ];
}

test.for(seeds)(
  "random edits are applied as their previews said, and end like a fresh cluster (seed %i)",
  { timeout: (15 + 5 * length) * 60_000 },
  async (seed) => {
    await using cleanup = new AsyncDisposableStack();
    const random = new Random(seed);
    const { cluster, generator, file, folder } = await deployFirstFile(topologyOf(seed), random, cleanup);
    const edited = await EditedCluster.of(cluster, file);
    const history = [file];

    for (let number = 1; number <= length; number++) {
      const [before, runs, start] = [edited.file, chooseRuns(random, generator, history), Date.now()];
      const title = `TEST_SEED=${seed} TEST_EDITS=${number}`;
      const printDetails = (faults: readonly string[]) =>
        console.log(
          `${title} FAILED\n${stringify({ faults, before, runs }, { aliasDuplicateObjects: false })}${edited.output}`,
        );
      const faults = await edited.edit(...runs).catch((error) => {
        printDetails([error.message]);
        throw error;
      });
      console.log(
        `${title} by ${runs[0]!.by}: ${edited.outcomes.join(", ")} (${Math.round((Date.now() - start) / 1000)} s)`,
      );
      if (edited.outcomes.includes("refused"))
        console.log(/(`up` refuses this edit|Diagnostics:).*(\n.*){6}/.exec(edited.output)?.[0]);
      if (faults.length > 0) printDetails(faults);
      expect.soft(faults, title).toEqual([]);
      if (edited.file !== before) history.push(edited.file);
    }

    const title = `TEST_SEED=${seed} TEST_EDITS=${length}\n${stringify({ first: file, last: edited.file })}`;
    if (cluster.spec.backups) await expect.soft(cluster.run("backup"), title).resolves.toBeDefined();
    const afterEdits = await takeInventory(cluster);
    await cluster.run("destroy", "--yes", "--delete-data");
    rmSync(folder, { recursive: true });
    createFolders(folder);
    await cluster.up();
    const fresh = await takeInventory(cluster);
    const differences = {
      leftOver: afterEdits.filter((line) => !fresh.includes(line)),
      missing: fresh.filter((line) => !afterEdits.includes(line)),
    };
    expect(differences, title).toEqual({ leftOver: [], missing: [] });
  },
);
