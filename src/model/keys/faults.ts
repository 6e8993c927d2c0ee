import { UserError } from "../../util/userError.ts";

/** One validation error in a stack file. */
export interface Fault {
  /** The key's path, in JavaScript notation: `nodes[1].parameters.work_mem`. */
  readonly path: string;
  /** The value as written. Undefined if it is missing. */
  readonly value?: unknown;
  /** What is wrong, as the predicate of a sentence about the value: "is not a number". */
  readonly problem: string;
  /** What would be valid. */
  readonly allowed: string;
  /** What to do, if that is not obvious from `allowed`. */
  readonly remedy?: string | undefined;
}

export type RawMapping = Readonly<Record<string, unknown>>;

/** Collects faults, so that the user sees all of them at once. After a fault, reading continues with a default. */
export class Faults {
  readonly #secure: readonly string[];
  readonly #list: Fault[];

  /** `secure` lists wrongly encrypted keys. Each gets that one fault, and none for its missing value. */
  constructor(secure: readonly string[] = []) {
    this.#secure = secure;
    const problem = "is encrypted, but this key is not a secret (passwords are generated, not configured)";
    const remedy = "set it again without --secret";
    this.#list = secure.map((path) => ({ path, problem, allowed: "a plain value", remedy }));
  }

  add(fault: Fault): void {
    if (!this.#secure.includes(fault.path)) this.#list.push(fault);
  }

  /** Throws all collected faults as one UserError, sorted by path, with up to four short lines each. */
  throwIfAny(source: string): void {
    if (this.#list.length === 0) return;
    const count = this.#list.length === 1 ? "1 fault" : `${this.#list.length} faults`;
    const sorted = this.#list.toSorted((a, b) => a.path.localeCompare(b.path, "en", { numeric: true }));
    throw new UserError([`${source}: ${count}; nothing was changed.`, ...sorted.map(formatFault)].join("\n\n"));
  }
}

function formatFault({ path, value, problem, allowed, remedy }: Fault): string {
  const text = JSON.stringify(value) ?? "";
  const shown = text.length > 120 ? `${text.slice(0, 117)}...` : text;
  const lines = [`  ${path}${shown && ` = ${shown}`}`, `    ${problem}`, `    allowed: ${allowed}`];
  return [...lines, ...(remedy ? [`    do: ${remedy}`] : [])].join("\n");
}

export function isMapping(value: unknown): value is RawMapping {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** A "did you mean …?" remedy with the closest known word. Undefined if none is close. */
export function suggest(given: string, known: readonly string[]): string | undefined {
  const ranked = known
    .map((word) => ({ word, distance: editDistance(given.toLowerCase(), word.toLowerCase()) }))
    .sort((a, b) => a.distance - b.distance);
  const [nearest] = ranked;
  // Up to a third of the letters may be wrong: enough for typos, too little for a different word.
  return nearest && nearest.distance <= Math.max(1, Math.floor(given.length / 3))
    ? `did you mean ${nearest.word}?`
    : undefined;
}

/** Counts the insertions, deletions, substitutions and adjacent swaps from `a` to `b` (optimal string alignment). */
function editDistance(a: string, b: string): number {
  const rows: number[][] = [Array.from({ length: b.length + 1 }, (_, index) => index)];
  const at = (i: number, j: number) => rows[i]?.[j] ?? Number.POSITIVE_INFINITY;
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    rows.push(row);
    for (let j = 1; j <= b.length; j++) {
      const substitutionCost = a[i - 1] === b[j - 1] ? 0 : 1;
      const swapped = a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1] ? at(i - 2, j - 2) + 1 : Number.POSITIVE_INFINITY;
      row.push(Math.min(at(i - 1, j - 1) + substitutionCost, at(i - 1, j) + 1, at(i, j - 1) + 1, swapped));
    }
  }
  return at(a.length, b.length);
}
