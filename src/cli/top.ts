import { readTop } from "../health/top/readTop.ts";
import { type TopSection, topSections } from "../health/top/sections.ts";
import { loadRunningPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { writeStdout } from "../util/output.ts";
import { textTable } from "../util/textTable.ts";
import { chooseNode } from "./chooseNode.ts";

export interface TopOptions {
  readonly stack: string;
  readonly node?: string;
  readonly limit: number;
  readonly json?: boolean;
}

/** Prints a node's busiest statements, lock queues, and largest and most bloated tables. Changes nothing. */
export async function top(options: TopOptions): Promise<number> {
  const plan = await loadRunningPlan(options.stack);
  await prepare({ docker: "answers", cluster: plan.stack, quiet: true });
  const found = await readTop(plan, await chooseNode(plan, options), options.limit);
  const text = options.json ? JSON.stringify(found, null, 2) : topSections(plan.stack, found).map(render).join("\n\n");
  writeStdout(`${text}\n`);
  return found.errors.length > 0 ? 1 : 0;
}

function render({ title, head, rows, note }: TopSection): string {
  const body = [rows.length > 0 && textTable(head, rows), note].filter(Boolean).join("\n") || "none";
  return `${title}\n${body.replaceAll(/^/gm, "  ")}`;
}
