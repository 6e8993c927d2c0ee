export const dayMs = 86_400_000;
export const walSegmentBytes = 16 * 2 ** 20;

/** Formats a size in decimal units, as disk vendors do: `4.1 kB`. */
export function formatBytes(value: number): string {
  const units = ["B", "kB", "MB", "GB", "TB"];
  const power = value < 1 ? 0 : Math.min(units.length - 1, Math.floor(Math.log10(value) / 3));
  return `${(value / 1000 ** power).toFixed(power === 0 ? 0 : 1)} ${units[power]}`;
}

/** Formats the age of the timestamp `then`: `3 h ago`. `now` is in milliseconds since the epoch. */
export const formatAgo = (now: number, then: string): string => `${formatSpan(now - Date.parse(then))} ago`;

/** Formats a time span in one coarse unit: `3 h`. */
export function formatSpan(milliseconds: number): string {
  const seconds = Math.max(0, Math.round(milliseconds / 1000));
  const [unit, length] =
    seconds < 120 ? ["s", 1] : seconds < 7200 ? ["min", 60] : seconds < 172_800 ? ["h", 3600] : ["days", 86_400];
  return `${Math.floor(seconds / (length as number))} ${unit}`;
}

/** Formats a time, in milliseconds since the epoch, to the minute: `2026-12-17 10:00 UTC`. */
export function formatMinute(time: number): string {
  return `${new Date(time).toISOString().slice(0, 16).replace("T", " ")} UTC`;
}

/** Rounds a number and adds thousands separators: `1,234`. */
export const formatCount = (number: number) => Math.round(number).toLocaleString("en");

/** `1 table`, `2,000 rows`. */
export const pluralize = (number: number, noun: string): string =>
  `${formatCount(number)} ${noun}${number === 1 ? "" : "s"}`;

/** Lists up to 20 names. */
export const firstNames = (names: readonly string[]): string =>
  `${names.slice(0, 20).join(", ")}${names.length > 20 ? ", …" : ""}`;
