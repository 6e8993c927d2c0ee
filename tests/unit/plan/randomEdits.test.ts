import { isDeepStrictEqual } from "node:util";
import { expect, test } from "vitest";
import { stringify } from "yaml";
import { containerArgs } from "../../../components/containers.ts";
import type { Changes, Declared } from "../../../src/model/change.ts";
import { allContainers } from "../../../src/model/clusterPlan.ts";
import { modes } from "../../../src/model/clusterSpec.ts";
import type { Keys } from "../../../src/model/keys/key.ts";
import { compareDeclarations } from "../../../src/plan/changes/compare.ts";
import { compareDeployed } from "../../../src/plan/changes/compareDeployed.ts";
import { renderChanges } from "../../../src/plan/changes/review.ts";
import { plannedShapes } from "../../../src/plan/containerShapes.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { specEnvironment, specFromEnvironment } from "../../../src/plan/recordedSpec.ts";
import { keys } from "../../../src/plan/stackFile/keys.ts";
import { findInvalidValue } from "../../../src/plan/untrustedSpec.ts";
import { Announcement } from "../../support/edits/announcement.ts";
import { EditGenerator } from "../../support/edits/generator.ts";
import { Random } from "../../support/edits/random.ts";
import type { Surroundings } from "../../support/edits/values.ts";
import { excludedKeys, valuesByKey } from "../../support/edits/values.ts";

const hosts = [1, 2, 3].map((number) => ({
  name: `h${number}`,
  address: `10.92.0.${number}`,
  docker: `ssh://h${number}`,
}));
const surroundings: Surroundings = {
  stack: "unit",
  ports: [5440, 5441, 5442, 5443, 5444, 5445, 5446, 5447, 1, 2, 65_534, 65_535],
  folder: "/srv",
  subnets: ["10.0.0.0/8", "10.80.0.0/28"],
  hosts: hosts.map(({ name }) => name),
};

const pathsOf = (all: Keys, prefix = ""): string[] =>
  Object.entries(all).flatMap(([name, key]) =>
    key.keys ? pathsOf(key.keys, `${prefix}${name}${key.isList ? "[]" : ""}.`) : prefix + name,
  );

test("the generator of edits covers each stack key, or excludes it with a reason", () => {
  const known = Object.keys({ ...valuesByKey(surroundings), ...excludedKeys });
  const overlap = (a: string, b: string) => `${a}.`.startsWith(`${b}.`) || `${b}.`.startsWith(`${a}.`);
  expect(pathsOf(keys).filter((path) => !known.some((each) => overlap(path, each)))).toEqual([]);
  expect(known.filter((each) => !pathsOf(keys).some((path) => overlap(path, each)))).toEqual([]);
});

/** All arguments of a container, except for those that Docker's provider changes in place. */
function fixedArgsOf({ plan }: Declared, name: string) {
  const container = allContainers(plan).find((each) => each.name === name);
  if (!container) return undefined;
  const volume = { name: container.volumeMount?.volume ?? "" };
  const volumes = { config: volume, alive: volume, own: { [name]: volume } };
  const { memory, memorySwap, cpuQuota, restart, ...fixed } = containerArgs(
    { plan, image: "", network: "", volumes },
    container,
  );
  return { ...fixed, host: container.host };
}

function findUnannounced(changes: Changes, before: Declared, after: Declared): string[] {
  if (changes.list.some(({ cost }) => cost === "refused")) return [];
  const announcement = new Announcement(renderChanges(changes));
  return allContainers(before.plan)
    .filter(
      ({ name, role }) =>
        !isDeepStrictEqual(fixedArgsOf(before, name), fixedArgsOf(after, name)) && !announcement.replaces(name, role),
    )
    .map(({ name }) => name);
}

test.for([0, 1, 2, 3, 4, 5])("the preview of a random edit names each container that is replaced (seed %i)", (seed) => {
  const hasHosts = seed >= 3;
  const generator = new EditGenerator(new Random(seed), { ...surroundings, ...(!hasHosts && { hosts: [] }) });
  let file = generator.firstFile(modes[seed % 3]!, hasHosts ? { hosts } : {});
  for (let count = 0; count < 12; count++) {
    const edited = generator.edit(file);
    const [before, after] = [generator.declare(file), generator.declare(edited)];
    const files = stringify({ file, edited });
    expect(findUnannounced(compareDeclarations(before, after), before, after), files).toEqual([]);

    const interrupted = { applied: before, unfinished: [after], containers: plannedShapes(after), pendingRestarts: [] };
    expect(findUnannounced(compareDeployed(interrupted, before), after, before), files).toEqual([]);

    // The next preview compares with the cluster's record.
    const spec = specFromEnvironment(specEnvironment(after.spec));
    expect(findInvalidValue(spec, "unit"), files).toBeUndefined();
    expect(compareDeclarations({ spec, plan: planCluster(spec) }, after).list, files).toEqual([]);
    file = edited;
  }
});
