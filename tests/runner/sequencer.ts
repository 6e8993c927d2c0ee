import { relative } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { durationOf, readDurations } from "./durations.ts";

/** Starts the longest files first, so that no long one is left to run alone at the end. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const durations = readDurations();
    const seconds = ({ moduleId }: TestSpecification) => durationOf(relative(process.cwd(), moduleId), durations);
    return (await super.sort(files)).toSorted((a, b) => seconds(b) - seconds(a));
  }
}
