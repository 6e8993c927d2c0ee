import { expect, onTestFinished, test, vi } from "vitest";
import type { Holder } from "../../../src/lock/leases.ts";
import { isAbandoned, leaseMs, readPidSpace } from "../../../src/lock/leases.ts";
import { graceMs, startWatchdog } from "../../../src/lock/watchdog.ts";
import { isLeftBy } from "../../../src/pulumi/locks.ts";

const time = "2027-01-01T10:00:00Z";
const remote: Holder = {
  id: "1",
  command: "up",
  user: "ann",
  hostname: "laptop",
  pid: 2 ** 23,
  pidSpace: "laptop",
  since: time,
  renewedAt: time,
  isCopying: false,
};

test.for<[string, Partial<Holder>, number, boolean]>([
  ["of another machine counts while it is renewed", {}, graceMs + 5_000, false],
  ["expires within a minute", {}, 55_000, true],
  ["expires if the host's clock was set back", {}, -3_600_000, true],
  ["of a process that has exited here is free at once", { pidSpace: readPidSpace() }, 0, true],
  ["of a process that runs here counts", { pidSpace: readPidSpace(), pid: process.pid }, 0, false],
])("a lease %s", ([, holder, age, expected]) => {
  expect(isAbandoned({ holder: { ...remote, ...holder }, createdAt: 0 }, age)).toBe(expected);
});

test("Pulumi's lock is released only for the machine and the time of an abandoned lease", () => {
  const lock = { pid: 7, username: "ann", hostname: "laptop", takenAt: Date.parse(time) };
  expect(isLeftBy([remote], lock)).toBe(true);
  const pulumi = { pids: [lock.pid], start: lock.takenAt };
  expect(isLeftBy([remote], lock, [pulumi])).toBe(false);
  expect(isLeftBy([remote], lock, [{ ...pulumi, isSuspended: true }])).toBe(true);
  expect(isLeftBy([remote], { ...lock, hostname: "ci" })).toBe(false);
  expect(isLeftBy([remote], { ...lock, takenAt: lock.takenAt + 60_000 })).toBe(false);
});

test("a renewal after a suspension does not revive a lease", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const onLapse = vi.fn();
  const watchdog = startWatchdog(onLapse);
  for (const _ of [1, 2]) {
    vi.advanceTimersByTime(graceMs - 1_000);
    watchdog.feed(Date.now());
  }
  expect(onLapse).not.toHaveBeenCalled();
  vi.setSystemTime(Date.now() + leaseMs); // runs no timer
  watchdog.feed(Date.now());
  expect(onLapse).toHaveBeenCalledOnce();
});
