import fc from "fast-check";

/** Each affects or runs in one node, or affects its host's Docker Engine. A host has one of these at a time. */
const processFaults = [
  "kill container",
  "kill postmaster",
  "pause container",
  "pause etcd",
  "power loss",
  "drain",
  "kill during clone",
  "kill during rewind",
  "patronictl restart",
  "patronictl reinit",
  "patronictl switchover",
  "patronictl pause",
] as const;
/** Between the hosts. Clients still reach all of them, and so both sides of a partition. */
const networkFaults = ["isolate", "drop outgoing", "drop incoming", "cut one link"] as const;
/** Each affects the whole cluster, and occurs at most once in a round. */
const clusterFaults = ["switchover", "kill client host"] as const;

const faultKinds = [...processFaults, ...networkFaults, ...clusterFaults];
export type FaultKind = (typeof faultKinds)[number];

export interface Fault {
  readonly kind: FaultKind;
  /** 0 is the host of the node that is the primary when the round begins; 1 and 2 are the following hosts. */
  readonly target: number;
  /** Seconds after the round begins. */
  readonly start: number;
  readonly seconds: number;
}

export interface Round {
  readonly faults: readonly Fault[];
  /** Whether all nodes may rejoin before the next round. Otherwise that round begins with the first acknowledged write. */
  readonly awaitsRejoin: boolean;
}

/** Longer than the primary's lease: without quorum commit, the isolated primary acknowledges writes that its successor lacks. */
export const longPartition: Round = {
  faults: [{ kind: "isolate", target: 0, start: 0, seconds: 35 }],
  awaitsRejoin: true,
};

/** The primary's host is drained while the client host is down. In a random round, `drain` often refuses. */
export const maintenance: Round = {
  faults: [
    { kind: "kill client host", target: 0, start: 0, seconds: 20 },
    { kind: "drain", target: 0, start: 1, seconds: 3 },
  ],
  awaitsRejoin: true,
};

/** A clone and a rewind are interrupted. In a random round, another fault often keeps them from starting. */
export const interruptions: readonly Round[] = [
  { faults: [{ kind: "kill during clone", target: 1, start: 0, seconds: 1 }], awaitsRejoin: true },
  { faults: [{ kind: "kill during rewind", target: 0, start: 3, seconds: 1 }], awaitsRejoin: true },
];

/** Only a standby is cloned or switched over to, and only a primary is rewound. A pause leaves the primary to other faults. */
const targets: Partial<Record<FaultKind, readonly number[]>> = {
  "kill during clone": [1, 2],
  "kill during rewind": [0],
  "patronictl reinit": [1, 2],
  "patronictl switchover": [1, 2],
  "patronictl pause": [1, 2],
};

/** Rounds of two to four overlapping faults, at least `count` in all. The same seed gives the same rounds. */
export function scheduleOf(seed: number, count: number): Round[] {
  const numbers = fc.sample(fc.noBias(fc.nat(999_999)), { seed, numRuns: 50 * (count + 4) }).values();
  const random = () => numbers.next().value! / 1e6;
  const oneOf = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;
  const upTo = (most: number) => Math.round(5 + random() * (most * 10 - 5)) / 10;
  /** What two faults of a round can't share. */
  const claim = ({ kind, target }: Fault) =>
    clusterFaults.some((each) => each === kind)
      ? kind
      : networkFaults.some((each) => each === kind)
        ? "network"
        : target;
  const rounds: Round[] = [];
  for (let total = 0; total < count; total += rounds.at(-1)!.faults.length) {
    const faults: Fault[] = [];
    for (const size = oneOf([2, 3, 3, 4]); faults.length < size; ) {
      const kind = oneOf(faultKinds);
      // Around the 2 s after which standbys disconnect from their primary; beyond an election; now and then beyond the lease.
      const fault = {
        kind,
        target: oneOf(targets[kind] ?? [0, 0, 1, 2]),
        start: upTo(5),
        seconds: upTo(oneOf([3, 3, 3, 10, 10, 10, 10, 30])),
      };
      if (faults.every((other) => claim(other) !== claim(fault))) faults.push(fault);
    }
    rounds.push({ faults: faults.toSorted((a, b) => a.start - b.start), awaitsRejoin: random() < 0.5 });
  }
  return rounds;
}
