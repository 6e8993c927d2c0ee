import type { Rules } from "../../features/copies/rules.ts";
import type { Base } from "../../features/copies/store.ts";
import { formatDuration } from "../../util/progress.ts";
import { firstNames, formatBytes, formatCount, pluralize } from "../../util/units.ts";
import type { Relation, Relations } from "./observeCopy.ts";
import { blocksTable, type Statement } from "./statements.ts";

/** Something that the reviewer of a migration should know. Only an error makes the exit code 1. `--json` prints these fields. */
export interface Finding {
  readonly level: "error" | "warning" | "note";
  readonly kind: string;
  readonly text: string;
}

const levels = { failed: "error", blocks: "error", "no-rule": "note", "not-checked": "note" } as const;

/** The kinds are listed in docs/how-to/copies.md, and must stay stable. */
export function finding(kind: string, text: string): Finding {
  return { level: levels[kind as keyof typeof levels] ?? "warning", kind, text };
}

/** `maxLock`: the seconds for which a table may be blocked. */
export function examineLocks(statements: readonly Statement[], base: Base, maxLock: number): Finding[] {
  const locks = statements.flatMap(({ locks }, index) => locks.map((lock) => ({ ...lock, number: index + 1 })));
  const longestFirst = locks.toSorted((a, b) => b.seconds - a.seconds);
  const findings: Finding[] = [];
  for (const [table, all] of Map.groupBy(longestFirst, (each) => each.table)) {
    const lock = all.find((each) => blocksTable(each) && each.seconds > maxLock);
    const text =
      lock && `statement ${lock.number} blocks ${lock.blocks} of ${table} for ${formatDuration(1000 * lock.seconds)}`;
    if (text) findings.push(finding("blocks", `${text}; the limit is ${maxLock} s`));
    if (base.emptyTables.includes(table))
      findings.push(
        finding("empty-table", `${table} has rows only in production, where this may take longer, or fail`),
      );
  }
  for (const [index, { text, lockTimeout = 0 }] of statements.entries()) {
    const problem = `statement ${index + 1} waits for all older transactions, so its lock_timeout of ${lockTimeout} s may cancel it, and leave an invalid index. It blocks nobody, and needs none`;
    if (
      lockTimeout > 0 &&
      lockTimeout < 60 &&
      /^(\s*--.*\n)*\s*create\s+(unique\s+)?index\s+concurrently\b/i.test(text)
    )
      findings.push(finding("concurrent-timeout", problem));
  }
  const unbounded = statements.flatMap(({ lacksLockTimeout }, index) => (lacksLockTimeout ? `${index + 1}` : []));
  const text = `no lock_timeout is set for statement ${firstNames(unbounded)}: while it waits for its lock behind a long query, all others queue behind it. Begin its transaction with: set local lock_timeout = '2s'`;
  return unbounded.length > 0 ? [...findings, finding("lock-timeout", text)] : findings;
}

/** `old` is undefined for a new relation. */
interface Pair {
  readonly old: Relation | undefined;
  readonly current: Relation;
}

/** Compares the tables before and after the migration. */
export function examineTables(before: Relations, after: Relations, base: Base, rules: Rules): Finding[] {
  const pairs = [...after.values()].map((current) => ({ old: before.get(current.oid), current }));
  return [
    ...[...Map.groupBy(pairs, ({ current }) => current.name)].flatMap(([name, parts]) => examineWork(name, parts)),
    ...pairs.flatMap((pair) =>
      pair.current.isTable ? [...examineConstraints(base, pair), ...examineRules(rules, pair)] : [],
    ),
  ];
}

/** Below this, a rewrite or a scan is over before anyone notices. */
const small = { bytes: 10e6, scans: 10, rowsPerScan: 10_000 };

/** `parts`: a table, with its partitions. */
function examineWork(name: string, parts: readonly Pair[]): Finding[] {
  let [rewritten, scans, rows] = [0, 0, 0];
  for (const { current, old = current } of parts) {
    if (old.file !== current.file) rewritten += current.bytes;
    scans = Math.max(scans, current.scans - old.scans);
    rows += current.scannedRows - old.scannedRows;
  }
  const rewrite = `${name} is rewritten, which needs another ${formatBytes(rewritten)} on each node, and as much WAL`;
  const scanning = `${name} is scanned ${formatCount(scans)} times (${pluralize(rows, "row")} in all), as happens if a foreign key has no index`;
  return [
    ...(rewritten > small.bytes ? [finding("rewrite", rewrite)] : []),
    ...(scans > small.scans && rows / scans > small.rowsPerScan ? [finding("repeated-scans", scanning)] : []),
  ];
}

/** The masks make values distinct and uniform, so the copy proves nothing about a constraint on them. */
function examineConstraints({ keepsNulls }: Base, { current, old = current }: Pair): Finding[] {
  const added = current.constraints.filter(({ key }) => old.constraints.every((each) => each.key !== key));
  return added.flatMap(({ name, columns }) => {
    const names = columns.map((number) => `${old.name}.${old.columns[number]}`);
    const masked = names.filter((each) => each in keepsNulls && !(name === "not null" && keepsNulls[each]));
    const text = `the new constraint "${name}" reads ${masked.join(", ")}, which is masked in the copy; production's values may violate it`;
    return masked.length > 0 ? finding("masked-constraint", text) : [];
  });
}

function examineRules({ tables }: Rules, { old, current: { name, columns } }: Pair): Finding[] {
  const rule = tables.get(name);
  if (rule === undefined && old?.name !== name)
    return [finding("no-rule", `the new table ${name} has no rule, and will be empty in copies`)];
  if (rule === undefined || rule === "empty" || (rule === "keep" && !old)) return [];
  const outcome = rule === "keep" ? `the rule \`${name}: keep\` will copy it unmasked` : "it will not be copied";
  return Object.values(columns)
    .filter((column) => !Object.values(old?.columns ?? {}).includes(column))
    .filter((column) => rule === "keep" || !rule.columns.has(column))
    .map((column) => finding("no-rule", `the new column ${name}.${column} has no rule of its own, so ${outcome}`));
}

/** `failure`: why the command itself has failed, if it has. */
export function examineOutcome(failure: string | false, statements: readonly Statement[]): Finding[] {
  // Some tools look for their own table with a query that may fail, and go on.
  const index = statements.findLastIndex(
    ({ error, text }, at) => error !== undefined && (at === statements.length - 1 || !/^select\b/i.test(text)),
  );
  const cause = index < 0 ? "" : `\nstatement ${index + 1}: ${statements[index]!.error}`;
  if (failure) return [finding("failed", failure + cause)];
  if (statements.length === 0)
    return [finding("failed", "the command sent no statement to the copy. It must use DATABASE_URL, or PG* variables")];
  // psql does that unless ON_ERROR_STOP is set.
  return cause ? [finding("ignored-error", `the command succeeded in spite of an error${cause}`)] : [];
}
