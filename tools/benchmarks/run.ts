/** Runs one contestant once, and returns its measurements by name. */
export type Run = () => Promise<Readonly<Record<string, number>>>;

export interface Benchmark {
  readonly title: string;
  readonly unit: string;
  /** Limits on the median `of` a measurement or, with `over`, on its ratio to another one's median. */
  readonly targets: readonly {
    readonly of: string;
    readonly over?: string;
    readonly atMost?: number;
    readonly atLeast?: number;
  }[];
  /** Does the untimed set-up. The contestants then alternate, so that background load affects all alike. */
  readonly contestants: (resources: AsyncDisposableStack) => Promise<readonly Run[]>;
}

export async function measureSeconds(work: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await work();
  return (performance.now() - start) / 1000;
}

/** The baseline of the benchmarks that look for regressions. */
export const lastRelease = "b5db8c5b";
