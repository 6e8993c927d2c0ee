import { expect, test } from "vitest";
import { describeConnectionError, NewerSourceError } from "../../../../src/operations/import/checks.ts";
import { diffTables } from "../../../../src/operations/import/cutover.ts";
import { adviseRefresh } from "../../../../src/operations/import/dumpRestore.ts";
import { rolesIn } from "../../../../src/operations/import/dumpText.ts";
import { languageOf } from "../../../../src/operations/import/settings.ts";
import { parseVolumeSource } from "../../../../src/operations/import/volumeServer.ts";
import { inBatches } from "../../../../src/replication/compareData.ts";

test("roles are found wherever a dump names them, but not those that it creates", () => {
  const dump = `CREATE ROLE shop;
ALTER ROLE shop WITH LOGIN;
ALTER ROLE web IN DATABASE shop SET search_path TO 'shop', 'public';
ALTER TABLE public.a OWNER TO shop;
ALTER TABLE public.b OWNER TO "The Boss";
GRANT SELECT ON TABLE public.a TO reporting WITH GRANT OPTION;
ALTER DEFAULT PRIVILEGES FOR ROLE admin IN SCHEMA public GRANT SELECT ON TABLES TO reader;
CREATE POLICY p ON public.a FOR SELECT TO auditor, "a ""b""" USING (true);`;
  expect(rolesIn(dump)).toEqual(["web", '"The Boss"', "reporting", "admin", "reader", "auditor", '"a ""b"""']);
});

test("a plain dump is advised for a source that is too new", () => {
  expect(new NewerSourceError(18, 17).message).toContain(
    "docker exec CONTAINER pg_dump -U USER --no-owner DATABASE > old.sql",
  );
  const stopped = new NewerSourceError(18, 17, { volume: "shop_db", folder: "./18/docker" }).message;
  expect(stopped).toContain("-v shop_db:/old -e PGDATA=/old/18/docker postgres:18");
});

test("a locale means byte order or a language, whatever its notation", () => {
  expect(["C", "POSIX", "C.utf8"].map(languageOf)).toEqual([undefined, undefined, undefined]);
  expect(["en_US.utf8", "en_US.UTF-8", "en-US"].map(languageOf)).toEqual(["en-US", "en-US", "en-US"]);
});

test("small tables are compared together, large ones alone", () => {
  const item = (name: string, size: number) => ({ name, size, query: () => "", path: "" });
  const batches = inBatches([item("huge", 1e9), item("a", 15e6), item("b", 4e6), item("c", 4e6)]);
  expect(batches.map((batch) => batch.map(({ name }) => name))).toEqual([["huge"], ["a", "b"], ["c"]]);
  expect(inBatches(Array.from({ length: 500 }, () => item("t", 0))).map(({ length }) => length)).toEqual([
    200, 200, 100,
  ]);
});

test("a volume may be named with one of its databases", () => {
  expect(parseVolumeSource("volume:shop_db-data")).toEqual({ volume: "shop_db-data" });
  expect(parseVolumeSource("volume:shop_db-data/My Shop")).toEqual({ volume: "shop_db-data", database: "My Shop" });
  expect(parseVolumeSource("./dumps/volume")).toBeUndefined();
});

test("connection errors come with advice", () => {
  expect(describeConnectionError("FATAL:  unsupported startup parameter in options: search_path")).toContain(
    "is a connection pooler",
  );
  expect(describeConnectionError('could not translate host name "db" to address')).toContain("published port");
  expect(
    describeConnectionError('password authentication failed for user "x"\npassword retrieved from file "/run/x"'),
  ).toMatch(/PGPASSWORD\.$/);
});

test("schema changes since the copy are named", () => {
  const source = new Map([
    ["public.a", "id integer"],
    ["public.new", "id integer"],
    ["public.b", "id integer, more text"],
  ]);
  const target = new Map([
    ["public.a", "id integer"],
    ["public.b", "id integer"],
  ]);
  expect(diffTables(source, source)).toEqual([]);
  expect(diffTables(source, target)).toEqual([
    "table public.b has the columns id integer, more text; in the target: id integer",
    "table public.new is new, and is not replicated",
  ]);
});

test("a materialized view that cannot be refreshed has a workaround", () => {
  const errors = "could not execute query: ERROR:  division by zero\nCommand was: ";
  expect(adviseRefresh(`${errors}REFRESH MATERIALIZED VIEW public.ratio;`).join()).toContain("pg_restore -L old.list");
  expect(adviseRefresh(`${errors}CREATE INDEX ratio ON public.plain ((1 / i));`)).toEqual([]);
});
