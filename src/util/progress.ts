import { printable, writeStderr } from "./output.ts";
import { redact } from "./redact.ts";
/** Reports the progress of long steps on stderr: in place on a terminal, otherwise as an occasional line. */
export interface Progress {
  /** Prints a separate line. */
  note(line: string): void;
  /**
   * Announces `label`, runs `work`, and reports how long it took or that it failed; errors propagate. `work` may call
   * `update` with its progress as often as it likes. It may end early once `signal` aborts: see `runConcurrently`.
   */
  step<T>(label: string, work: (update: (detail: string) => void, signal?: AbortSignal) => Promise<T>): Promise<T>;
}

export function createProgress(
  stream: { write(text: string): unknown; isTTY?: boolean; columns?: number } = process.stderr,
  now: () => number = () => performance.now(),
): Progress {
  const inPlace = stream.isTTY === true;
  /** Minimum time between two repaints, or between two lines if the output is not a terminal. */
  const intervalMs = inPlace ? 200 : 15_000;
  /** The status line of each running step. They are the last lines of the terminal, with the cursor at their end. */
  const running = new Map<symbol, string>();
  let paintedLines = 0;
  const paint = (above = "") => {
    const lines = [...running.values()].map((text) => text.slice(0, (stream.columns ?? 80) - 1));
    const cursorUp = paintedLines > 1 ? `\x1b[${paintedLines - 1}A` : "";
    stream.write(`\r${cursorUp}\x1b[J${above}${lines.join("\n")}`);
    paintedLines = lines.length;
  };
  const print = (line: string) => {
    const text = `${printable(line)}\n`;
    if (paintedLines > 0) paint(text);
    else stream.write(text);
  };
  return {
    note: print,
    async step(label, work) {
      const start = now();
      const id = Symbol(label);
      let lastWrite = start;
      const showStatus = (text: string) => {
        if (!inPlace) return print(text);
        running.set(id, printable(text));
        paint();
      };
      const update = (detail: string) => {
        if (now() - lastWrite < intervalMs) return;
        lastWrite = now();
        showStatus(`${label}: ${detail} (${formatDuration(now() - start)})`);
      };
      const end = (outcome: string) => {
        running.delete(id);
        print(`${label}: ${outcome} ${formatDuration(now() - start)}`);
      };
      showStatus(`${label} …`);
      try {
        const result = await work(update);
        end("done in");
        return result;
      } catch (error) {
        end(error instanceof Interrupted ? "interrupted after" : "failed after");
        throw error;
      }
    },
  };
}

/** A step was cancelled because another task failed. Not a UserError, so callers neither report it nor fall back. */
class Interrupted extends Error {}

/**
 * Runs independent tasks concurrently, and returns their results in order. After the first failure, the other tasks
 * start no further step, and the signal of their running steps is aborted. Throws that first error once all tasks have
 * ended.
 */
export async function runConcurrently<T extends readonly unknown[]>(
  progress: Progress,
  tasks: { readonly [K in keyof T]: (progress: Progress) => Promise<T[K]> },
): Promise<T> {
  const failure = new AbortController();
  const { signal } = failure;
  const interruptible: Progress = {
    note: (line) => progress.note(line),
    async step(label, work) {
      if (signal.aborted) throw new Interrupted();
      return progress.step(label, async (update) => {
        try {
          return await work(update, signal);
        } catch (error) {
          throw signal.aborted ? new Interrupted() : error;
        }
      });
    },
  };
  // The signal keeps the first error as its reason.
  const results = await Promise.all(tasks.map((task) => task(interruptible).catch((error) => failure.abort(error))));
  signal.throwIfAborted();
  return results as unknown as T;
}

/** Formats an elapsed time: `0.04 s`, `12.0 s`, `3 min 5 s`. */
export function formatDuration(milliseconds: number): string {
  const seconds = milliseconds / 1000;
  if (seconds < 60) return `${seconds.toFixed(seconds < 1 ? 2 : 1)} s`;
  return `${Math.floor(seconds / 60)} min ${Math.floor(seconds % 60)} s`;
}

/** Prints a line of progress to stderr, which `pulumi up` shows live. Never pass a secret. */
export function say(line: string): void {
  writeStderr(`${redact(line)}\n`);
}
