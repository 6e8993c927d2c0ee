import { describe } from "vitest";
import { testCrashes } from "./testCrashes.ts";

describe("a node rejoins with every commit after a power cut at any step", () => testCrashes("power cut"));
