import fc from "fast-check";
import { expect, test } from "vitest";
import { type Limits, limitSteps } from "../../../src/reconcile/applySettings.ts";
import { nextToRestart } from "../../../src/reconcile/rollingRestart.ts";

const names = ["max_connections", "max_worker_processes", "max_locks_per_transaction"];
const limits = fc.record(Object.fromEntries(names.map((name) => [name, fc.integer({ min: 1, max: 4 })])));

interface Server {
  readonly role: "leader" | "replica";
  running: Limits;
}

/** A server's pending restart, as Patroni reports it. */
function pendingRestart({ role, running }: Server, written: Limits) {
  const changed = names.filter((name) => running[name] !== written[name]);
  const reason = changed.map((name) => [name, { old_value: `${running[name]}`, new_value: `${written[name]}` }]);
  return { role, pending_restart_reason: Object.fromEntries(reason) };
}

test("while limits change, no standby ever runs with a lower limit than its primary", () => {
  fc.assert(
    fc.property(limits, limits, fc.array(limits, { minLength: 1, maxLength: 2 }), (running, declared, more) => {
      const primary: Server = { role: "leader", running };
      // After an interrupted `up`, standbys may have higher limits already.
      const standbys = more.map((own): Server => ({ role: "replica", running: highest(running, own) }));
      const all = [...standbys, primary];
      const steps = limitSteps(running, declared);
      for (const written of steps) {
        for (let restarts = 0; ; restarts++) {
          const pending = all.map((server) => ({ server, ...pendingRestart(server, written) }));
          const next = nextToRestart(pending.filter((each) => Object.keys(each.pending_restart_reason).length > 0));
          if (next === undefined) break;
          expect(restarts).toBeLessThan(all.length);
          // Patroni starts a standby with at least the last known limits of its primary.
          next.server.running = next.role === "leader" ? written : highest(written, primary.running);
          for (const { running: own } of standbys) {
            for (const name of names) expect(own[name]).toBeGreaterThanOrEqual(primary.running[name]!);
          }
        }
      }
      expect(all.map((server) => server.running)).toEqual(all.map(() => declared));
      expect(steps.length).toBeLessThanOrEqual(2);
    }),
    { seed: 17, numRuns: 2_000 },
  );
});

const highest = (one: Limits, other: Limits): Limits =>
  Object.fromEntries(names.map((name) => [name, Math.max(one[name]!, other[name]!)]));

test("only raising, or only lowering, limits takes one step", () => {
  const [few, many] = [
    { max_connections: 60, max_worker_processes: 8 },
    { max_connections: 200, max_worker_processes: 16 },
  ];
  expect(limitSteps(few, many)).toEqual([many]);
  expect(limitSteps(many, few)).toEqual([few]);
  expect(limitSteps({ ...few, max_connections: 200 }, { ...many, max_connections: 60 })).toEqual([
    many,
    { max_connections: 60, max_worker_processes: 16 },
  ]);
});

test("the most lagged standby restarts first, and an unknown lag counts as the largest", () => {
  const pending = [{ role: "leader" }, { role: "replica", lag: 0 }, { role: "replica", lag: 900 }] as const;
  expect(nextToRestart(pending)).toBe(pending[2]);
  const silent = { role: "replica", lag: "unknown" } as const;
  expect(nextToRestart([...pending, silent])).toBe(silent);
});
