import { collapsed, fence, maxCommentLength } from "../../plan/changes/review.ts";
import { formatDuration } from "../../util/progress.ts";
import { textTable } from "../../util/textTable.ts";
import { formatBytes, formatMinute, pluralize } from "../../util/units.ts";
import type { Lock, Statement } from "./statements.ts";
import type { Trial } from "./tryMigration.ts";

export const hasPassed = ({ findings }: Trial): boolean => findings.every(({ level }) => level !== "error");

/** False if the masks, or a table that is empty only in the copy, may have decided the outcome. */
export const isProven = ({ findings }: Trial): boolean =>
  findings.every(({ kind }) => !["masked-constraint", "empty-table"].includes(kind));

const hasFailed = ({ findings }: Trial) => findings.some(({ kind }) => kind === "failed");

const inSeconds = (seconds: number) => formatDuration(1000 * seconds);

/** Has none of the migration's own text, and so needs no escaping. */
function headline(trial: Trial): string {
  const warnings = trial.findings.filter(({ level }) => level === "warning").length;
  const outcome = isProven(trial) ? "passes" : "runs on the copy, but is not proven";
  const passed = warnings > 0 ? `${outcome}, with ${pluralize(warnings, "warning")}` : outcome;
  const verdict = hasFailed(trial) ? "fails" : hasPassed(trial) ? passed : "blocks a table for too long";
  return `The migration ${verdict}: ${pluralize(trial.statements.length, "statement")} in ${inSeconds(trial.seconds)}.`;
}

function footer(trial: Trial): string {
  const tried = `Tried on the copy ${trial.copy}, with the masked data of ${formatMinute(trial.dataTime)}. A copy is idle and compact, so production may take longer.`;
  return isProven(trial) ? tried : `${tried}\nThe result is not proven: it depends on values that only production has.`;
}

function renderFindings({ findings }: Trial): string {
  const sorted = ["error", "warning", "note"].flatMap((level) => findings.filter((each) => each.level === level));
  const rows = sorted.map(({ level, text }) => [`${level}:`, text]);
  return textTable([], rows);
}

/** A long migration is reduced to the 50 statements with errors, locks or the longest times. */
function renderStatements({ statements }: Trial): string {
  const weightOf = ({ error, locks, seconds }: Statement) =>
    error === undefined ? Math.max(seconds, ...locks.map((each) => 1 + each.seconds)) : Number.MAX_VALUE;
  const listed = new Set(statements.toSorted((a, b) => weightOf(b) - weightOf(a)).slice(0, 50));
  const rows = statements.flatMap((each, index) =>
    listed.has(each) ? [[`${index + 1}`, inSeconds(each.seconds), describe(each).join("\n  ")]] : [],
  );
  const omitted = statements.length - listed.size;
  return textTable([], omitted > 0 ? [...rows, ["", "", `and ${omitted} shorter ones, which --json lists`]] : rows);
}

const describeLock = ({ table, mode, blocks, seconds }: Lock) =>
  `${table}: ${mode}; ${blocks} wait for ${inSeconds(seconds)}`;

const describe = ({ text, error, locks, rewrites, growthBytes, lacksLockTimeout }: Statement): string[] => [
  text
    .replace(/^(\s*--.*\n)*\s*/, "")
    .replaceAll(/\s+/g, " ")
    .replace(/(?<=^.{200}).+/, " …"),
  ...locks.map(describeLock),
  ...rewrites.map((table) => `${table} is rewritten`),
  ...(growthBytes >= 1e6 ? [`the database grows by ${formatBytes(growthBytes)}`] : []),
  ...(lacksLockTimeout ? ["no lock_timeout"] : []),
  ...(error === undefined ? [] : [`ERROR: ${error}`]),
];

/** A terminal would act on control characters, and a fence grows with the longest run of backticks. */
const printable = (text: string) => text.replaceAll(/[^\P{Cc}\n]|`{10,}/gu, " ");

export function renderTrial(trial: Trial): string {
  const parts = [renderStatements(trial), renderFindings(trial), `${headline(trial)}\n${footer(trial)}`];
  return printable(parts.filter(Boolean).join("\n\n"));
}

/** For a pull request. All that the migration has written or caused stands in code blocks. */
export function renderTrialMarkdown(trial: Trial): string {
  const block = (text: string) => text && fence(printable(text).slice(0, maxCommentLength / 4));
  const parts = [
    `${hasPassed(trial) && isProven(trial) ? "" : "⚠️ "}**${headline(trial)}**\n`,
    block(renderFindings(trial)),
    collapsed("Statements", block(renderStatements(trial))),
    hasFailed(trial) && collapsed("The command's last output", block(trial.output.join("\n"))),
    footer(trial),
  ];
  return parts.filter(Boolean).join("\n");
}
