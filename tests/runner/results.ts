import { relative } from "node:path";

/** What is used of vitest's JSON report. */
export interface Results {
  readonly numPassedTests: number;
  readonly numFailedTests: number;
  readonly numPendingTests: number;
  readonly numTodoTests: number;
  readonly numFailedTestSuites: number;
  readonly testResults: readonly FileResult[];
}

interface FileResult {
  readonly name: string;
  readonly status: string;
  readonly startTime: number;
  readonly endTime: number;
  readonly assertionResults: readonly { readonly fullName: string; readonly status: string }[];
}

/** The tests that may be skipped, by a part of their name, each with its reason. Any other skipped test fails the run. */
const allowedSkips: Readonly<Record<string, string>> = {
  "a state is handed over without a change": "needs Pulumi's official plugins, which the nightly run has",
  "what is not supported is refused by name": "is about the stand-ins for those plugins, which `.ci/run` has",
};

/** A file that has failed is left out: vitest also skips the tests behind a failed `beforeAll`. */
export function unexpectedSkips({ testResults }: Pick<Results, "testResults">): string[] {
  const isAllowed = (test: string) => Object.keys(allowedSkips).some((part) => test.includes(part));
  return testResults
    .filter(({ status }) => status !== "failed")
    .flatMap(({ name, assertionResults }) =>
      assertionResults
        .filter(({ status, fullName }) => status !== "passed" && !isAllowed(fullName))
        .map(({ fullName }) => `${relative(process.cwd(), name)}: ${fullName}`),
    );
}

/** `N passed, N failed, N skipped`. A run that failed outside any test, as when a file can't be loaded, counts as a failure. */
export function closingLine(results: Omit<Results, "testResults">, exitCode: number): string {
  const failed = results.numFailedTests || (exitCode === 0 ? 0 : Math.max(1, results.numFailedTestSuites));
  return `${results.numPassedTests} passed, ${failed} failed, ${results.numPendingTests + results.numTodoTests} skipped`;
}
