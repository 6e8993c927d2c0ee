import { expect, test } from "vitest";
import { difference } from "../../../src/model/change.ts";

test.each([
  [[], ["vector"], "key = vector (was none)"],
  [["vector"], [], "key = none (was vector)"],
  [undefined, 0, "key = 0 (was none)"],
  [true, false, "key = false (was true)"],
])("an edit from %j to %j reads: %s", (before, after, text) => {
  expect(difference("key", before, after)).toEqual([text]);
});
