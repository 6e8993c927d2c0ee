import { hash } from "node:crypto";

/** Choices that depend only on the seed, and on how many were made before. */
export class Random {
  private readonly seed: number;
  private count = 0;

  constructor(seed: number) {
    this.seed = seed;
  }

  /** A whole number from 0 to `limit` - 1. */
  below(limit: number): number {
    return hash("sha256", `${this.seed} ${this.count++}`, "buffer").readUInt32BE() % limit;
  }

  chance(percent: number): boolean {
    return this.below(100) < percent;
  }

  pick<T>(values: readonly T[]): T {
    return values[this.below(values.length)]!;
  }

  shuffle<T>(values: readonly T[]): T[] {
    const left = [...values];
    return values.flatMap(() => left.splice(this.below(left.length), 1));
  }
}
