import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { stringify } from "yaml";
import { parseStackFile } from "../../src/plan/stackFile/fromFile.ts";
import { planCluster } from "../../src/plan/planCluster.ts";
import { validateSpec } from "../../src/plan/stackFile/validate.ts";

/** Everything that is rendered from a stack file, byte for byte, for the reviewer of a change. `npm run golden` updates the files. */
const stacks = {
  async: "../../configs/Pulumi.async.yaml",
  quorum: "../../configs/Pulumi.quorum.yaml",
  pair: "../../configs/Pulumi.pair.yaml",
  "every-key": "Pulumi.every-key.yaml",
};

test.each(Object.entries(stacks))("stack %s", async (stack, path) => {
  const spec = validateSpec(parseStackFile(stack, readFileSync(join(import.meta.dirname, path), "utf8")));
  const { files, scopes, ...plan } = planCluster(spec);
  const texts = {
    plan: stringify(plan),
    ...Object.fromEntries(scopes.map(({ name, settings }) => [`settings of ${name}`, settings])),
    ...files,
  };
  const all = Object.entries(texts).map(([name, text]) => `======== ${name}\n${text}`);
  await expect(all.join("\n")).toMatchFileSnapshot(`${stack}.txt`);
});
