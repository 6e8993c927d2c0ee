import { diffLines } from "diff";
import { type Changes, type Cost, costs, type Declared } from "../../model/change.ts";
import { commandLine } from "../../util/commandLine.ts";
import { withRetainedSettings } from "./compare.ts";

/** The preview of one stack, as a reviewer sees it. `preview --json` prints these fields. */
export interface Review {
  readonly stack: string;
  /** The number of nodes after the edit. */
  readonly nodes: number;
  readonly changes: Changes;
  /** The diffs of the rendered settings and config files: `-` for old lines, `+` for new ones. */
  readonly texts: readonly ChangedText[];
  /** Why `up` would refuse the edit, if the reason is not among `changes`. */
  readonly refusal?: string | undefined;
  /** Set if `refusal` is a check that could not run while these containers are stopped. */
  readonly stopped?: readonly string[];
  /** Replaces the headline, for example if there is nothing to compare with. */
  readonly note?: string;
}

export interface ChangedText {
  readonly name: string;
  readonly lines: readonly string[];
}

export const isRefused = ({ changes, refusal }: Review): boolean =>
  refusal !== undefined || changes.list.some(({ cost }) => cost === "refused");

/** Each cost's phrase in a headline, given the number of affected nodes. Costs without an entry are not mentioned. */
const headlines: Partial<Record<Cost, (nodes: number) => string>> = {
  rename: () => "the database has to be renamed first",
  loss: () => "some data is lost",
  network: () => "about 30 s of downtime",
  proxy: () => "clients are disconnected once",
  pool: () => "clients of the pool are disconnected once",
  replace: (nodes) => `rolling update of ${countNodes(nodes)}, writes pause for about 2 s`,
  restartTwice: (nodes) => `two rolling restarts of ${countNodes(nodes)}; writes pause for about 2 s, twice`,
  primaryFirst: (nodes) => `rolling restart of ${countNodes(nodes)}, the primary first; writes pause for about 2 s`,
  restart: (nodes) => `rolling restart of ${countNodes(nodes)}, writes pause for about 1 s`,
  clone: (nodes) => `${countNodes(nodes)} added`,
  copy: () => "tables are copied to subscribers",
  migration: () => "the schema changes",
  remove: (nodes) => `${countNodes(nodes)} removed`,
  create: (nodes) => `a new cluster of ${countNodes(nodes)}`,
};

const countNodes = (nodes: number) => (nodes === 1 ? "1 node" : `${nodes} nodes`);

/** Summarizes a review in one line: `rolling restart of 3 nodes, writes pause for about 1 s`. */
export function headline(review: Review): string {
  const { nodes, changes, texts, note, stopped } = review;
  if (stopped) return `not checked, because containers are stopped: ${stopped.join(", ")}`;
  if (isRefused(review)) return (changes.list.length === 0 && note) || "`up` refuses this edit";
  if (note) return note;
  const phrases = (Object.keys(headlines) as Cost[]).flatMap((cost) => {
    const group = changes.list.filter((each) => each.cost === cost);
    if (group.length === 0) return [];
    const affected = group.some((each) => each.nodes.length === 0)
      ? nodes
      : new Set(group.flatMap((each) => each.nodes)).size;
    return [headlines[cost]!(affected)];
  });
  if (phrases.length === 0) phrases.push(changes.list.length + texts.length > 0 ? "no downtime" : "nothing changes");
  if (changes.list.some((each) => each.shutsOut)) phrases.unshift("some clients lose access");
  return phrases.join("; ");
}

/**
 * Diffs the rendered settings and config files of two declarations. The file of an added or removed node is left out,
 * because it adds nothing to the change itself.
 */
export function changedTexts(before: Declared, after: Declared): ChangedText[] {
  const [old, current] = [renderedTexts(before), renderedTexts(withRetainedSettings(before, after))];
  return Object.keys({ ...old, ...current }).flatMap((name) => {
    if (name.endsWith("/node.yml") && !(name in old && name in current)) return [];
    const lines = changedLines(old[name] ?? old.settings!, current[name] ?? current.settings!);
    return lines.length === 0 ? [] : [{ name, lines }];
  });
}

/** The rendered texts, by name. Settings are listed once, except that a publisher with standbys has its own. */
function renderedTexts({ plan: { scopes, files } }: Declared): Record<string, string> {
  const { settings } = scopes.at(-1)!;
  const withOwnSettings = scopes.filter((scope) => scope.settings !== settings);
  return {
    settings,
    ...Object.fromEntries(withOwnSettings.map(({ name, settings }) => [`settings of ${name}`, settings])),
    ...files,
  };
}

/** The added and removed lines between two texts, prefixed with `+` and `-`. */
export function changedLines(before: string, after: string): string[] {
  const withFinalNewline = (text: string) => (text === "" || text.endsWith("\n") ? text : `${text}\n`);
  return diffLines(withFinalNewline(before), withFinalNewline(after)).flatMap(({ added, removed, value }) => {
    if (!added && !removed) return [];
    return value
      .split("\n")
      .slice(0, -1)
      .map((line) => `${added ? "+" : "-"} ${line}`);
  });
}

/** Renders changes as text, grouped by cost, most disruptive first. Empty if nothing changes. */
export function renderChanges({
  list,
  durability = {},
  access = {},
}: Pick<Changes, "list"> & Partial<Changes>): string {
  const lines = (Object.keys(costs) as Cost[]).flatMap((cost) => {
    const group = list.filter((each) => each.cost === cost);
    if (group.length === 0) return [];
    const texts = group.map(({ nodes, text, danger, byCode }) => {
      const where = nodes.length > 0 ? `${nodes.join(", ")}: ` : "";
      return `  ${where}${text}${byCode ? " (not from the stack file)" : ""}${danger ? `\n    ! ${danger}` : ""}`;
    });
    return [`${costs[cost]}:`, ...texts];
  });
  for (const [name, { before, after }] of Object.entries({ durability, access })) {
    if (before !== after && after) lines.push(`${name}: ${after}${before ? `\n  before: ${before}` : ""}`);
  }
  return lines.map((line) => `${line}\n`).join("");
}

/** Renders a review's changes. Refused ones are left out if there is a `refusal`, which already begins with them. */
const summaryOf = ({ changes, refusal }: Review) =>
  renderChanges({ ...changes, list: changes.list.filter(({ cost }) => !refusal || cost !== "refused") });

/** Renders a review for a terminal. */
export function renderText(review: Review): string {
  const { stack, texts, refusal } = review;
  const changed = texts.map(({ name, lines }) => [`${name}:`, ...lines.map((line) => `  ${line}`)].join("\n"));
  const parts = [`${stack}: ${headline(review)}`, refusal, summaryOf(review).trimEnd(), ...changed];
  return `${parts.filter(Boolean).join("\n\n")}\n`;
}

/** GitHub's limit for a comment, in characters. */
export const maxCommentLength = 65_536;
/** The first line of a comment, by which a later push finds the comment to update. Each topic has one comment. */
export const markOf = (topic: string): string => `<!-- postgres-cluster ${topic} -->`;
export const commentMark = markOf("preview");

/**
 * Renders reviews as a pull request comment: one line for each stack, with the details collapsed. A comment that is too
 * long is truncated with a notice, starting with the details of the last stacks. Values from a stack file are shown as
 * text.
 */
export function renderMarkdown(reviews: readonly Review[]): string {
  const lines = reviews.map((review) => {
    const dangers = review.changes.list.flatMap(({ danger }) => (danger ? [`  - ${danger}`] : []));
    const mark = isRefused(review) || dangers.length > 0 ? "⚠️ " : "";
    return [`- ${mark}**${inlineCode(review.stack)}**: ${headline(review)}`, ...dangers].join("\n");
  });
  const head = [commentMark, "Impact on the clusters:", "", ...lines, ""].join("\n");
  const truncationNotice = `\nThis comment is truncated. For the full preview, run \`${commandLine("preview")} --against\` with the base branch.\n`;
  let text = reviews.length > 0 ? head : `${commentMark}\nNo cluster changes.\n`;
  for (const part of reviews.flatMap(markdownParts)) {
    if (text.length + part.length + truncationNotice.length > maxCommentLength)
      return text.slice(0, maxCommentLength - truncationNotice.length) + truncationNotice;
    text += part;
  }
  return text;
}

function markdownParts(review: Review): string[] {
  const { stack, refusal, texts } = review;
  const summary = summaryOf(review);
  return [
    collapsed(stack, [refusal && fence(refusal), summary && fence(summary)].filter(Boolean).join("\n")),
    ...texts.map(({ name, lines }) => collapsed(`${stack}: ${name}`, fence(lines.join("\n"), "diff"))),
  ].filter(Boolean);
}

export const collapsed = (title: string, body: string) =>
  body && `\n<details><summary>${escapeHtml(title)}</summary>\n\n${body}\n</details>\n`;

const escapeHtml = (text: string) =>
  text.replace(/[&<>]/g, (character) => ({ "&": "&amp;", "<": "&lt;", ">": "&gt;" })[character]!);

/** Wraps text in a code block whose fence is longer than any run of backticks in the text. */
export function fence(text: string, language = ""): string {
  const mark = "`".repeat(Math.max(3, longestBacktickRun(text) + 1));
  return `${mark}${language}\n${text.trimEnd()}\n${mark}\n`;
}

function inlineCode(text: string): string {
  const mark = "`".repeat(longestBacktickRun(text) + 1);
  return `${mark} ${text.replaceAll(/\s+/g, " ")} ${mark}`.replace(/^(`+) ([^`]+) (`+)$/, "$1$2$3");
}

const longestBacktickRun = (text: string) => Math.max(0, ...(text.match(/`+/g) ?? []).map((run) => run.length));
