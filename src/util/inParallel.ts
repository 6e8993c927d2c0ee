/** Runs `work` on the items in their order, `jobs` at a time. Rejects with the first error, after which no further item begins. */
export async function inParallel<T>(
  items: readonly T[],
  jobs: number,
  work: (item: T) => Promise<unknown>,
): Promise<void> {
  const pending = [...items];
  const worker = async () => {
    while (pending.length > 0) await work(pending.shift()!);
  };
  await Promise.all(Array.from({ length: jobs }, worker)).finally(() => pending.splice(0));
}
