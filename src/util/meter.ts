import { formatBytes, formatSpan } from "./units.ts";

/**
 * Returns a function that describes a step that begins now: `40 % of 5.0 GB, 50.0 MB/s, 60 s left`. Its arguments are in
 * bytes, and the total may be an estimate.
 */
export function startMeter(): (done: number, total: number) => string {
  const start = performance.now();
  return (done, estimate) => {
    const total = Math.max(done, estimate, 1);
    const elapsedMs = performance.now() - start;
    const share = `${Math.floor((100 * done) / total)} % of ${formatBytes(total)}`;
    if (elapsedMs < 2000 || done <= 0) return share;
    return `${share}, ${formatBytes((1000 * done) / elapsedMs)}/s, ${formatSpan(((total - done) * elapsedMs) / done)} left`;
  };
}
