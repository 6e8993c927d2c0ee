import { expect, test } from "vitest";
import type { ArchiveEntry } from "../../../src/replication/archive.ts";
import { planRestore } from "../../../src/replication/restorePlan.ts";

const entry = (type: string, rest: Partial<ArchiveEntry> = {}): ArchiveEntry => ({
  id: 1,
  type,
  name: "x",
  section: "pre-data",
  sql: "…",
  dropSql: "",
  tablespace: "",
  accessMethod: "",
  owner: "app",
  dependencies: [],
  ...rest,
});
const plan = (...entries: ArchiveEntry[]) => planRestore(entries, "pre-data", ["postgres"]);

test.for([
  ["f() RETURNS integer\n    LANGUAGE sql\n    AS $$\n    RETURN DEFAULT $$", undefined],
  ["f(a d[] DEFAULT '{1}'::d[]) RETURNS integer\n    LANGUAGE sql\n    AS $$ $$", "app"],
  ['f("\n    AS " d[] DEFAULT NULL) RETURNS integer\n    LANGUAGE sql\n    AS $$ $$', "app"],
  ["f() RETURNS integer\n    LANGUAGE sql\n    SET a.b TO '''\n    AS '\n    RETURN 1", "app"],
])("the superuser creates a function only if nothing in it is parsed: %j", ([definition, role]) => {
  expect(plan(entry("FUNCTION", { sql: `CREATE FUNCTION ${definition}` }))[0]!.role).toBe(role);
});

test("an unknown type of entry never runs as the superuser, unless a superuser owns it", () => {
  expect(plan(entry("NEW"), entry("NEW", { owner: "postgres" })).map(({ role }) => role)).toEqual(["app", undefined]);
  expect(() => plan(entry("NEW", { owner: "" }))).toThrow("names no owner");
});

test("the privileges on a function are in place before any later code can call it", () => {
  const steps = plan(
    entry("ACL", { name: "TABLE a" }),
    entry("ACL", { name: "FUNCTION f()" }),
    entry("TABLE", { name: "b" }),
  );
  expect(steps.map(({ entry }) => entry.name)).toEqual(["FUNCTION f()", "b", "TABLE a"]);
});
