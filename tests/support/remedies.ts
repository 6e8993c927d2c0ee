import { expect } from "vitest";
import type { TestCluster } from "./cluster.ts";

/** Runs the command that comes after `words` (a regular expression) in a report, as a user would paste it. */
export function follow(cluster: TestCluster, report: string, words: string): Promise<string> {
  const [, command] = new RegExp(`${words}((?:docker exec|npm run psql) .*?)(?:; |$)`, "m").exec(report) ?? [];
  expect(command, report).toBeDefined();
  return cluster.paste(command!);
}

/** The first command of the first remedy in a report; undefined if that remedy has no command. */
export function firstRemedy(report: string): string | undefined {
  const [remedy = ""] = /What to do: .*/.exec(report) ?? [];
  return /(?:npm run|sudo|docker) [^`]*/.exec(remedy)?.[0];
}
