import type { Column, Table } from "../../features/copies/catalog.ts";

// A draft keeps a column only if its name and its type together show that it is about the business, and not about a person.

/** Matches a name in snake case that has one of these words, each of which is a regular expression. */
const anyWord = (words: string) => new RegExp(`(^|_)(${words.trim().split(/\s+/).join("|")})s?(_|$)`);

const health =
  anyWord(`patient diagnos.* medic.* health.* disease allerg.* symptom prescription therap.* vaccin.* pregnan.*
  blood heart glucose hiv smok.* disabilit.* clinic.* vital`);
/** These overrule every reason, as in `birth_date` and `salary_amount`. */
const personal =
  anyWord(`.*birth.* born dob death died age gender sex.* religio.* ethnic.* race marital politic.* salary wage income
  ssn national passport card iban phone mobile otp pin token secret password session`);

const quantity =
  anyWord(`amount (sub)?total price cost fee rate discount freight quantity qty count unit stock size byte duration length
  (milli)?second ms minute year position rank rating priority level version attempt retries percent(age)?`);
const time = /_at$|(^|_)(date|time|timestamp|day|period|during|created|updated?|modified|since|until|expires)(_|$)/;
const flag =
  anyWord(`(in)?active.* enabled deleted archived verified confirmed published public visible hidden locked admin staff
  superuser default primary paid done completed approved read sent discontinued`);
const label =
  /^(?:(.*)_)?(status|state|type|kind|role|currency|locale|language|timezone|tier|plan|channel|provider|stage|priority|rating)$/;
/** What an id or a label may belong to, besides a table. Rails names its polymorphic references like `commentable_id`. */
const subject =
  /(^|_)(parent|owner|author|creator|manager|assignee|seller|buyer|tenant|record|resource|entity|object|item|target|source|sender|recipient|content|mime|event|order|payment|delivery|old|new|previous|[a-z]+able)$/;

export const snakeCase = (name: string): string => name.replaceAll(/(?<=[a-z])[A-Z]/g, "_$&").toLowerCase();

const bareName = ({ name }: Table) => snakeCase(name.replace(/^.*\./, ""));

function isSubject(name: string, catalog: readonly Table[]): boolean {
  const stem = (word: string) => `_${word.replace(/(ies|y|e?s|e)$/, "")}`;
  const names = [stem(name), `_${name}`];
  return subject.test(name) || catalog.some((table) => names.some((each) => each.endsWith(stem(bareName(table)))));
}

/** A number that the database or the application has counted up, which says nothing by itself. */
function isSurrogateKey(column: Column, table: Table, catalog: readonly Table[]): boolean {
  const name = snakeCase(column.name);
  if (!/^int[248]$/.test(column.baseType)) return false;
  if (column.isIdentity || column.default?.startsWith("nextval(")) return true;
  if (name === "id") return !personal.test(bareName(table));
  return name.endsWith("_id") && !personal.test(name) && isSubject(name.slice(0, -3), catalog);
}

/** The first of the values that a check or the bounds of list partitions allow, as SQL. */
export function firstChoice(column: Column, { partitionKey, parts }: Table): string | undefined {
  const bounds = partitionKey.length === 1 && partitionKey[0] === column.name ? parts.map(({ bounds }) => bounds) : [];
  return /^(?:(?!NOT \().)*? = (?:ANY \(+ARRAY\[)?\(*('(?:[^']|'')*'|\d+)/m.exec(
    [...column.checks, ...bounds].join("\n"),
  )?.[1];
}

export function hasReasonToKeep(column: Column, table: Table, catalog: readonly Table[]): boolean {
  const { category, baseType } = column;
  const name = snakeCase(column.name);
  if (isSurrogateKey(column, table, catalog)) return true;
  if (personal.test(name) || health.test(name) || health.test(bareName(table))) return false;
  // No other values would fit these keys.
  const hasFewValues = "BE".includes(category) || (category === "S" && firstChoice(column, table) !== undefined);
  if (table.partitionKey.includes(column.name) && (hasFewValues || "DN".includes(category))) return true;
  if (table.uniqueColumns.includes(column.name) && hasFewValues) return true;
  const [isLabel, prefix, word] = label.exec(name) ?? [];
  const isAddress =
    word === "state" && table.columns.some((each) => /city|zip|post(al|_?code)|street/i.test(each.name));
  if (isLabel && !isAddress && "ENS".includes(category) && (!prefix || isSubject(prefix, catalog))) return true;
  if ("DR".includes(category)) return time.test(name);
  if (category === "B") return flag.test(name);
  return (
    "NT".includes(category) &&
    !name.endsWith("_id") &&
    (quantity.test(name) || (flag.test(name) && /^int/.test(baseType)))
  );
}
