import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import type { Review } from "../../../src/plan/changes/review.ts";

/** The call of the pull request workflow. The code of the other revision runs, so the checkout must have all that it imports. */
async function previewAgainst(revision: string): Promise<Review[]> {
  const command = ["src/cli/main.ts", "preview", "--against", revision, "--stack", "quorum", "--json"];
  const { stdout } = await promisify(execFile)(process.execPath, command);
  return JSON.parse(stdout);
}

test.concurrent.each(["HEAD", "0ca4dfa1", "d2f9de3", "eaf26dc"])(
  "a clone compares its stacks with those of %s",
  async (revision) => {
    expect(await previewAgainst(revision)).toMatchObject([{ stack: "quorum", nodes: 3, refused: false }]);
  },
);

test.concurrent("compared with e1260a4d, only the backup container has other volumes", async () => {
  const [review] = await previewAgainst("e1260a4d");
  const changes = review!.changes.list.filter(({ text }) => /^container changed: .*volumes/.test(text));
  expect(changes).toMatchObject([{ nodes: ["backup"] }]);
});
