import { describe } from "vitest";
import { testCrashes } from "./testCrashes.ts";

describe("a node rejoins with every commit after a kill at any step", () => testCrashes("kill"));
