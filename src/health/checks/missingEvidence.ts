import { type Finding, unknown } from "../../model/finding.ts";
import type { Evidence, NoAnswer } from "../../observe/evidence.ts";
import { commandLine } from "../../util/commandLine.ts";

/**
 * Reports every reading that has failed, at any depth. A check may skip such a reading and leave its cause to another
 * check. If none reports a fault, these findings keep the cluster from counting as healthy.
 */
export function examineMissingEvidence({ plan, ...readings }: Evidence): Finding[] {
  const remedy = `if this persists, see the logs: ${commandLine("logs")} --stack ${plan.stack}`;
  return findFailures(readings, []).map((detail) => unknown("unknown", detail, remedy));
}

function findFailures(value: unknown, path: readonly string[]): string[] {
  if (typeof value !== "object" || value === null) return [];
  if ("noAnswer" in value) return [`could not read ${path.join(".")}: ${(value as NoAnswer).noAnswer}`];
  return Object.entries(value).flatMap(([key, part]) => findFailures(part, [...path, key]));
}
