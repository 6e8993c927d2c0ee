import { expect, test } from "vitest";
import { describeFailedCopy } from "../../../../src/operations/restore/replaceDatabase.ts";

const names = { database: "shop", staging: "shop_restoring", aside: "shop_until" };
const shop = { name: "shop", allowsConnections: true, limit: -1 };
const copy = { ...shop, name: names.staging, limit: 0 };

test.each([
  ["the copy was removed", [shop], /^Nothing was changed\.$/],
  ["a user's database has the temporary name", [shop, { ...copy, limit: -1 }], /^Nothing was changed\.$/],
  ["the primary died during the copy", [shop, copy], /drop database "shop_restoring" with \(force\)'$/],
  ["it died before the rename", [{ ...shop, allowsConnections: false }, copy], /"shop" allow_connections true/],
  ["it died after the rename", [shop, { ...shop, name: names.aside }], /was restored.* shop_until\.$/],
])("after a failed restore of one database: %s", (_, databases, expected) => {
  expect(describeFailedCopy(databases, names, "psql")).toMatch(expected);
});
