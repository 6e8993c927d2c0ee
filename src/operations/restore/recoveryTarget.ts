import type { BackupService } from "../../features/backups/services.ts";
import { UserError } from "../../util/userError.ts";

/** Where point-in-time recovery stops. */
export interface RecoveryTarget {
  readonly type: "time" | "lsn" | "name";
  /** The value of PostgreSQL's `recovery_target_*` setting. */
  readonly target: string;
  /** For messages: `2026-12-17 10:00 +01:00 (Europe/Berlin)`. */
  readonly text: string;
}

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];

/** Parses `--to`. Throws a UserError for an ambiguous time. A text that looks like a time is never taken for a restore point's name. */
export function parseRecoveryTarget(
  to: string,
  now = Date.now(),
  defaultZone = localZone(),
  option = "--to",
): RecoveryTarget {
  if (/^[0-9A-F]{1,8}\/[0-9A-F]{1,8}$/i.test(to)) return { type: "lsn", target: to, text: `the WAL position ${to}` };
  const { parts, rest, isTime } = parseParts(to.trim(), now, defaultZone);
  if (!isTime) return { type: "name", target: to, text: `the restore point ${to}` };
  const refuse: (reason: string) => never = (reason) => {
    throw new UserError(
      `${option} "${to}" is not a valid time: ${reason}. Write "2026-12-17 10:00", "2026-12-17 10:00 Europe/Berlin", 2026-12-17T10:00Z, or "2 hours ago".`,
    );
  };
  if (rest !== "") refuse(explainUnparsed(rest));
  const { at: exact, date, clock, zone = defaultZone } = parts;
  if (exact === undefined && date === undefined && clock === undefined) refuse("it has no date or time of day");
  if (exact !== undefined && clock !== undefined && date === undefined) refuse("it names two different times");
  const moments =
    exact !== undefined && clock === undefined ? [exact] : momentsOf(date ?? dateOf(now, zone), clock ?? "00:00", zone);
  if (moments === undefined) return refuse("there is no such day or hour");
  const [at, secondAt] = moments;
  if (at === undefined) return refuse(`clocks went forward in ${zone}, and skipped that hour`);
  if (secondAt !== undefined) {
    const offsets = moments.map((each) => offsetText(each, zone));
    refuse(`clocks went back in ${zone}, so that time occurred twice: add ${offsets.join(" or ")}`);
  }
  const displayZone = zone.includes("/") ? zone : defaultZone;
  const wall = new Date(at + offsetAt(at, displayZone)).toISOString().replace("T", " ");
  const text = `${wall.slice(0, wall.slice(17, 19) === "00" ? 16 : 19)} ${offsetText(at, displayZone)} (${displayZone})`;
  if (at > now) throw new UserError(`${option} "${to}" is in the future: that is ${text}.`);
  const fraction = /\.(\d+)$/.exec(clock ?? "")?.[1] ?? wall.slice(20, 23);
  const micros = fraction.padEnd(6, "0").slice(0, 6);
  return { type: "time", target: `${wall.slice(0, 19)}.${micros}${offsetText(at, displayZone)}`, text };
}

/** Parses `--repository-at`, and returns the time as pgBackRest takes it. */
export function parseRepositoryTime(text: string | undefined, { repository }: BackupService): string | undefined {
  if (text === undefined) return undefined;
  if (!repository.s3)
    throw new UserError("--repository-at needs a bucket with versioning. A folder or a volume keeps no earlier state.");
  const { type, target } = parseRecoveryTarget(text, Date.now(), localZone(), "--repository-at");
  if (type !== "time") throw new UserError(`--repository-at takes a time, such as "2026-12-17 10:00", not "${text}".`);
  return target;
}

/** The parts of a time. Each may occur at most once, in any order. */
interface Parts {
  /** In milliseconds since the epoch. */
  readonly at?: number;
  /** `2026-12-17` */
  readonly date?: string;
  /** `10:00`, optionally with seconds and their fraction */
  readonly clock?: string;
  /** A time zone name or offset that `Intl` accepts. */
  readonly zone?: string;
}

const months = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const weekdays = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];
const monthNames = `(${months.join("|")})[a-z]*\\.?`;
const unitMs: Readonly<Record<string, number>> = {
  second: 1000,
  minute: minuteMs,
  hour: hourMs,
  day: dayMs,
  week: 7 * dayMs,
};

const calendar = (year: string, month: string, day: string) => ({
  date: `${year}-${String(months.indexOf(month.toLowerCase()) + 1).padStart(2, "0")}-${day.padStart(2, "0")}`,
});

type PartParser = (match: readonly string[], now: number, defaultZone: string) => Parts | undefined;

const partParsers: readonly (readonly [RegExp, PartParser])[] = [
  [/^@(\d+)/, ([, seconds]) => ({ at: Number(seconds) * 1000 })],
  [
    /^(\d+|an?) (second|minute|hour|day|week)s? ago\b/i,
    ([, number, unit], now, defaultZone) => {
      const length = unitMs[unit!.toLowerCase()]!;
      const at = now - Number(number!.replace(/^an?$/i, "1")) * length;
      return { at, ...(length >= dayMs && { date: dateOf(at, defaultZone) }) };
    },
  ],
  [/^(\d{4}-\d\d-\d\d)[T ](\d\d)(?=$|[Z+-]| (?![ap]m))/i, ([, date, hours]) => ({ date: date!, clock: `${hours}:00` })],
  [/^(\d{4}-\d\d-\d\d)(?:T(?=\d)|(?!\d))/i, ([, date]) => ({ date: date! })],
  [new RegExp(`^(\\d\\d?) ${monthNames} (\\d{4})\\b`, "i"), ([, day, month, year]) => calendar(year!, month!, day!)],
  [new RegExp(`^${monthNames} (\\d\\d?),? (\\d{4})\\b`, "i"), ([, month, day, year]) => calendar(year!, month!, day!)],
  [/^today\b/i, (_, now, defaultZone) => ({ date: dateOf(now, defaultZone) })],
  [/^yesterday\b/i, (_, now, defaultZone) => ({ date: dateBefore(dateOf(now, defaultZone), 1) })],
  [
    new RegExp(`^last (${weekdays.join("|")})\\b`, "i"),
    ([, weekday], now, defaultZone) => {
      const today = dateOf(now, defaultZone);
      const since = new Date(today).getUTCDay() - weekdays.indexOf(weekday!.toLowerCase());
      return { date: dateBefore(today, since > 0 ? since : since + 7) };
    },
  ],
  [/^noon\b/i, () => ({ clock: "12:00" })],
  [
    /^(\d\d?)(:\d\d)?(:\d\d)? ?([ap])m\b/i,
    ([, hours, minutes = ":00", seconds = "", half]) => {
      const [given, later] = [Number(hours), half!.toLowerCase() === "p" ? 12 : 0];
      return given >= 1 && given <= 12 ? { clock: `${(given % 12) + later}${minutes}${seconds}` } : undefined;
    },
  ],
  [/^\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?/, ([clock]) => ({ clock: clock!.replace(",", ".") })],
  [/^(?:Z|UTC|GMT)\b/i, () => ({ zone: "UTC" })],
  [/^([+-]\d\d)(?::?(\d\d))?(?!\d)/, ([, hours, minutes = "00"]) => ({ zone: `${hours}:${minutes}` })],
  [/^[a-z_]+(?:\/[a-z0-9_+-]+)+/i, ([zone]) => (isZone(zone!) ? { zone: zone! } : undefined)],
];

function parseParts(text: string, now: number, defaultZone: string) {
  let [rest, parts, isTime]: [string, Parts, boolean] = [text, {}, looksLikeTime(text)];
  for (;;) {
    const next = partParsers.flatMap(([pattern, parse]) => {
      const match = pattern.exec(rest);
      const part = match && parse(match, now, defaultZone);
      return part && Object.keys(part).every((key) => !(key in parts)) ? [{ length: match[0].length, part }] : [];
    })[0];
    if (next === undefined) break;
    // The name of a restore point may begin with a word such as "today".
    isTime ||= !next.part.zone && (/\d/.test(rest.slice(0, next.length)) || rest.length === next.length);
    parts = { ...parts, ...next.part };
    rest = rest.slice(next.length).trimStart();
  }
  return { parts, rest, isTime };
}

/** Matches dates in unsupported local formats, text without any word, and text that ends like a time. */
const looksLikeTime = (text: string): boolean =>
  /^(?:\d{1,2}([./-])\d{1,2}\1\d{4}|\d{4}([./-])\d{1,2}\2\d{1,2}|\d{1,2}\.? \p{L}+\.? \d{4})(?!\d)/u.test(text) ||
  // The last alternative is the output of `date`.
  /^[\d\s.:/TZ+-]*$|^\d.* ago$|^\p{L}+\.?,? \p{L}+\.? +\d{1,2} .*\d:\d\d/iu.test(text);

function explainUnparsed(rest: string): string {
  if (/^\d{1,2}([./-])\d{1,2}\1\d{4}/.test(rest)) return "the order of day and month is ambiguous";
  if (/^[a-z]+$/i.test(rest)) return `"${rest}" is not an unambiguous time zone`;
  return `"${rest}" is not understood`;
}

const localZone = (): string => new Intl.DateTimeFormat().resolvedOptions().timeZone;

function isZone(zone: string): boolean {
  try {
    return new Intl.DateTimeFormat("en", { timeZone: zone }) !== undefined;
  } catch {
    return false;
  }
}

/** A zone's offset from UTC at the time `at`, in milliseconds. */
function offsetAt(at: number, zone: string): number {
  const format = new Intl.DateTimeFormat("en", { timeZone: zone, timeZoneName: "longOffset" });
  const name = format.formatToParts(at).find(({ type }) => type === "timeZoneName")!.value;
  const [, sign, hours, minutes] = /([+-])(\d\d):(\d\d)/.exec(name) ?? [];
  return sign === undefined ? 0 : Number(`${sign}1`) * (Number(hours) * hourMs + Number(minutes) * minuteMs);
}

function offsetText(at: number, zone: string): string {
  const offset = offsetAt(at, zone);
  return `${offset < 0 ? "-" : "+"}${new Date(Math.abs(offset)).toISOString().slice(11, 16)}`;
}

const dateOf = (at: number, zone: string): string => new Date(at + offsetAt(at, zone)).toISOString().slice(0, 10);

const dateBefore = (date: string, days: number): string =>
  new Date(Date.parse(date) - days * dayMs).toISOString().slice(0, 10);

/** Lists when a zone's clocks showed this date and time: once, or around a clock change never or twice. Undefined if invalid. */
function momentsOf(date: string, clock: string, zone: string): readonly number[] | undefined {
  const wall = Date.parse(`${date}T${clock.replace(/^(?=\d:)/, "0")}Z`);
  if (Number.isNaN(wall) || new Date(wall).toISOString().slice(0, 10) !== date) return undefined;
  const offsets = new Set([wall - dayMs, wall + dayMs].map((at) => offsetAt(at, zone)));
  return [...offsets].map((offset) => wall - offset).filter((at) => at + offsetAt(at, zone) === wall);
}

/** The options of `pgbackrest restore` for a recovery target and a backup label. */
export const targetOptions = (to: RecoveryTarget | undefined, backup?: string): string[] => [
  ...(to ? [`--type=${to.type}`, `--target=${to.target}`, "--target-action=promote"] : []),
  ...(backup === undefined ? [] : [`--set=${backup}`]),
];
