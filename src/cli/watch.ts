import { setTimeout as delay } from "node:timers/promises";
import { renderView, Watch } from "../health/watch.ts";
import { Connections } from "../postgres/connections.ts";
import { loadRunningPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { printable } from "../util/output.ts";
import { interruptibly } from "../util/signals.ts";

export interface WatchOptions {
  readonly stack: string;
  /** Seconds. */
  readonly interval: number;
  readonly json?: boolean;
}

/** Shows throughput and lag until Ctrl-C, and changes nothing. Redraws in place on a terminal, and appends otherwise. */
export async function watch({ stack, interval, json }: WatchOptions): Promise<number> {
  const plan = await loadRunningPlan(stack);
  await prepare({ docker: "answers", cluster: stack });
  return interruptibly(async (interrupted) => {
    const closed = new AbortController();
    process.stdout.on("error", () => closed.abort()); // such as `| head`
    const ended = AbortSignal.any([interrupted, closed.signal]);
    await using connections = new Connections();
    const cluster = new Watch(plan, connections);
    let height = 0;
    while (!ended.aborted) {
      const next = delay(interval * 1000, undefined, { signal: ended }).catch(() => {}); // aborted: the loop ends
      const view = await cluster.poll(Math.max(500, interval * 800));
      const text = printable(`${json ? JSON.stringify(view) : renderView(view)}\n`);
      const inPlace = process.stdout.isTTY && !json;
      process.stdout.write(inPlace && height > 0 ? `\x1b[${height}A\x1b[J${text}` : text);
      height = text.split("\n").length - 1;
      await next;
    }
    // Ctrl-C is the normal way to end this command.
    return interrupted.aborted && interrupted.reason !== 130 ? interrupted.reason : 0;
  });
}
