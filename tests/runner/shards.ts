import { type Durations, durationOf } from "./durations.ts";

export const longestFirst = (files: readonly string[], durations: Durations): string[] =>
  files.toSorted().toSorted((a, b) => durationOf(b, durations) - durationOf(a, durations));

/** Deals the files out, the longest first, each to the shard that has the least work so far. */
export function shardsOf(files: readonly string[], durations: Durations, count: number): string[][] {
  const shards = Array.from({ length: count }, () => ({ files: [] as string[], seconds: 0 }));
  for (const file of longestFirst(files, durations)) {
    const shortest = shards.reduce((best, each) => (each.seconds < best.seconds ? each : best));
    shortest.files.push(file);
    shortest.seconds += durationOf(file, durations);
  }
  return shards.map(({ files }) => files);
}
