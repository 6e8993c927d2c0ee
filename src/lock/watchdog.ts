/** A holder that could not renew its lease for this long stops, before another command may take the lock. */
export const graceMs = 40_000;

/**
 * Calls `onLapse` once `feed` has not been called for `graceMs`. Reads the wall clock, because timers do not count the time
 * for which a laptop sleeps. Does not keep the process alive.
 */
export function startWatchdog(onLapse: () => void, since = Date.now()): { feed(time: number): void; stop(): void } {
  let fedAt = since;
  const check = () => {
    if (Date.now() - fedAt <= graceMs) return;
    clearInterval(timer);
    onLapse();
  };
  const timer = setInterval(check, 50).unref();
  return {
    feed(time) {
      check();
      fedAt = Math.max(fedAt, time);
    },
    stop: () => clearInterval(timer),
  };
}

/** For a hook, which works under another process's lease: that lease has lapsed if this process was suspended for as long. */
export function exitAfterSuspension(): void {
  const watchdog = startWatchdog(() => process.exit(1));
  setInterval(() => watchdog.feed(Date.now()), 1_000).unref();
}
