import { hash } from "node:crypto";
import { expect, test } from "vitest";
import { isSameFile } from "../../../src/logical/schemaFiles.ts";

const [unix, windows] = ["create table a ();\nselect 1;\n", "create table a ();\r\nselect 1;\r\n"];
const mixed = "create table a ();\r\nselect 1;\n";

test.each([
  [unix, windows],
  [windows, unix],
  [mixed, mixed],
])("a file that was applied as %j is not edited if it is %j now, unless more differs", (applied, now) => {
  expect(isSameFile(now, hash("sha256", applied))).toBe(true);
  expect(isSameFile(now.replace("1", "2"), hash("sha256", applied))).toBe(false);
});
