/**
 * Runs `work`, and rejects with the error of `onTimeout` if it takes longer than `milliseconds`, which may be Infinity.
 * The signal is aborted only then.
 */
export async function withDeadline<T>(
  milliseconds: number,
  work: (signal: AbortSignal) => Promise<T>,
  onTimeout: () => Error,
): Promise<T> {
  const controller = new AbortController();
  let timer: NodeJS.Timeout | undefined;
  const deadline = new Promise<never>((_, reject) => {
    if (!Number.isFinite(milliseconds)) return;
    timer = setTimeout(() => {
      reject(onTimeout());
      controller.abort();
    }, milliseconds);
  });
  try {
    return await Promise.race([deadline, work(controller.signal)]);
  } finally {
    clearTimeout(timer);
  }
}
