import { expect, test } from "vitest";
import { describeShortages } from "../../../src/docker/diskNeeds.ts";

const need = (name: string, engine: string, size = 1e12) => ({
  name,
  engine,
  bytes: 500e9,
  disk: { path: "/", size, free: 900e9 },
});

test("copies on different hosts or disks do not add up", () => {
  expect(describeShortages([need("pg-1", "a"), need("pg-2", "b"), need("the dump", "a", 2e12)])).toEqual([]);
});

test("copies on one disk do", () => {
  expect(describeShortages([need("pg-1", "a"), need("pg-2", "b"), need("pg-3", "b")])).toEqual([
    "the disk of pg-2, pg-3 needs up to 1.0 TB, but has 900.0 GB free, of which 4.0 GB are kept in reserve",
  ]);
});
