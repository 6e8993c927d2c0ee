import type { ChildProcess } from "node:child_process";
import { EventEmitter } from "node:events";
import { constants } from "node:os";

type Signal = "SIGINT" | "SIGTERM" | "SIGHUP";
const signals: readonly Signal[] = ["SIGINT", "SIGTERM", "SIGHUP"];

/**
 * One signal can reach both this process and the bootstrap, which reports it by IPC. Both notifications arrive within
 * this time, even on a busy machine. Forwarding a signal to the child is delayed by as much.
 */
const signalWindowMs = 1000;

/** The foreground child (Pulumi, vitest). It decides how to handle a signal, and this process exits after it. */
let child: ChildProcess | undefined;
let received: Signal | undefined;
/** Set while `interruptibly` runs: the first signal aborts it, and the work then finishes in its own time. */
let interruption: AbortController | undefined;
/** Set while `forwardingInterrupts` runs: emits each Ctrl-C, for a program in a container. */
let interrupts: EventEmitter | undefined;

/**
 * Installs the handlers for SIGINT, SIGTERM and SIGHUP. A signal is delivered to the foreground child, or aborts
 * interruptible work. If there is neither, this process exits with 128 + the signal's number.
 *
 * The child must get each signal exactly once, because Pulumi takes a second one as "terminate immediately". A signal
 * to the whole process group (Ctrl-C, `timeout`) has already reached the child; one to the bootstrap alone (`kill`,
 * npm) has not. A signal went to the group if both this process and the bootstrap received it.
 */
export function installSignalHandlers(): void {
  for (const signal of signals) {
    let receivers: Set<"here" | "bootstrap"> | undefined;
    const forwardUnlessDelivered = () => {
      const toGroup =
        receivers?.has("here") && (process.connected ? receivers.has("bootstrap") : process.stdin.isTTY === true);
      receivers = undefined;
      if (!toGroup) child?.kill(signal);
    };
    const onSignal = (receiver: "here" | "bootstrap") => {
      if (interrupts !== undefined && signal === "SIGINT") return void interrupts.emit("interrupt");
      received ??= signal;
      const isSecondSignal = receivers === undefined && interruption?.signal.aborted === true;
      if (child === undefined && (interruption === undefined || isSecondSignal)) process.exit(signalExitCode(signal));
      interruption?.abort(signalExitCode(signal));
      if (receivers === undefined) setTimeout(forwardUnlessDelivered, signalWindowMs).unref();
      receivers = (receivers ?? new Set()).add(receiver);
    };
    process.on(signal, () => onSignal("here"));
    process.on("message", (message: { signal?: Signal }) => {
      if (message.signal === signal) onSignal("bootstrap");
    });
  }
  process.channel?.unref(); // listening for messages must not keep this process alive
}

/**
 * Makes `started` the foreground child, waits for it, and returns its exit code as a shell does: 128 + the signal's
 * number if a signal killed or cancelled it.
 */
export async function awaitForegroundChild(started: ChildProcess): Promise<number> {
  child = started;
  received = undefined;
  try {
    return await new Promise((resolve, reject) => {
      started.on("error", reject);
      started.on("exit", (code, signal) => {
        if (signal !== null) resolve(signalExitCode(signal));
        else resolve(code !== 0 && received !== undefined ? signalExitCode(received) : (code ?? 1));
      });
    });
  } finally {
    child = undefined;
  }
}

/**
 * Runs interruptible work in this process: the first signal aborts `interrupted`, whose `reason` is the matching exit
 * code. A second one ends the process at once.
 */
export async function interruptibly<T>(work: (interrupted: AbortSignal) => Promise<T>): Promise<T> {
  interruption = new AbortController();
  try {
    return await work(interruption.signal);
  } finally {
    interruption = undefined;
  }
}

/** Runs work that forwards Ctrl-C to a program in a container. Other signals end this process. */
export async function forwardingInterrupts<T>(work: (interrupts: EventEmitter) => Promise<T>): Promise<T> {
  interrupts = new EventEmitter();
  try {
    return await work(interrupts);
  } finally {
    interrupts = undefined;
  }
}

const signalExitCode = (signal: NodeJS.Signals): number => 128 + constants.signals[signal];
