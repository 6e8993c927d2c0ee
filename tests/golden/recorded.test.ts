import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { planCluster } from "../../src/plan/planCluster.ts";
import { specFromEnvironment } from "../../src/plan/recordedSpec.ts";

/**
 * What each release has left in Pulumi's state: `up` and others plan with it. A release adds its own file here, and none is
 * ever changed.
 */
const read = (release: string): [string, Record<string, string>][] =>
  Object.entries(JSON.parse(readFileSync(join(import.meta.dirname, "recorded", `${release}.json`), "utf8")));

describe("what a release has recorded can be planned with", () => {
  test.each([...read("e68f6ca"), ...read("eaf26dc")])("%s", (_, environment) => {
    const spec = specFromEnvironment(environment);
    const plan = planCluster(spec);
    expect(plan.nodes.map(({ volumeMount }) => volumeMount.volume)).toEqual(
      spec.nodes.map(({ name }) => `${spec.stack}-${name}-data`),
    );
    expect(JSON.stringify(plan)).not.toMatch(/undefined|NaN/);
  });

  test.each(read("eaf26dc"))("%s, without any one of the keys: the next release has more", (_, environment) => {
    for (const name of Object.keys(environment)) {
      if (/stack|mode|nodes/.test(name)) continue;
      const { [name]: __, ...older } = environment;
      expect(Object.keys(planCluster(specFromEnvironment(older)).files)).toContain("patroni.yml");
    }
  });
});
