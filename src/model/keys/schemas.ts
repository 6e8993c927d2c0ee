import { posix } from "node:path";
import * as v from "valibot";
import { parseNumber } from "./parameters.ts";

/** The schema of a whole number from `min` to `max`. */
export const wholeNumber = (min: number, max: number, description = `a whole number from ${min} to ${max}`) =>
  v.pipe(
    v.number("is not a number"),
    v.integer("is not a whole number"),
    v.minValue(min, "is out of range"),
    v.maxValue(max, "is out of range"),
    v.description(description),
  );

/** The schema of a size with a PostgreSQL unit, such as `512MB`. Yields bytes, which must be a multiple of `step`. */
export const size = (min: number, max: number, step: number, description: string) =>
  v.pipe(
    v.string("is not text with a unit"),
    v.regex(/^[\d.]+ *(?:kB|MB|GB|TB)$/, "is not a number with a unit"),
    v.transform((text) => parseNumber(text, "B") ?? Number.NaN),
    v.check((bytes) => bytes % step === 0, `is not a whole number of ${step === 1024 ? "kilo" : "mega"}bytes`),
    v.minValue(min, "is too small"),
    v.maxValue(max, "is too large"),
    v.description(description),
  );

/** The schema of one of `words`. `kind` is the noun for the error message. */
export const choice = <const T extends string>(words: readonly T[], kind: string) =>
  v.pipe(v.picklist(words, `is not a ${kind}`), v.description(words.join(", ")));
export const text = (description: string) =>
  v.pipe(v.string("is not text"), v.regex(/^[^\0]*\S[^\0]*$/, "is empty"), v.description(description));
export const textList = (description: string) =>
  v.pipe(v.array(v.string("is not text"), "is not a list"), v.description(description));
export const booleanSchema = v.pipe(v.boolean("is not a boolean"), v.description("true, false"));
export const port = wholeNumber(1, 65_535);

/** The maximum length of a PostgreSQL identifier, and of the names given to Docker. */
export const maxNameLength = 63;

/** The roles that the cluster uses internally. */
export const internalRoles = ["postgres", "replicator", "rewind", "subscriber", "monitor", "backup"];

const reservedNames = [
  ...internalRoles,
  // Words with a special meaning in pg_hba.conf or for roles.
  ...["all", "none", "public", "replication", "samegroup", "samerole", "sameuser", "user"],
  ...["current_role", "current_user", "session_user"],
];

/** The schema of a name for a database or a role. */
export const databaseSchema = v.pipe(
  v.string("is not text"),
  v.regex(/^[a-z_][a-z0-9_]*$/, "is not an identifier that PostgreSQL accepts without quotes"),
  v.maxLength(maxNameLength, "is too long"),
  v.check((name) => !/^(?:pg_|template)/.test(name), "begins like PostgreSQL's own names (pg_, template)"),
  v.notValues(reservedNames, "is used by PostgreSQL or by the cluster itself"),
  v.description(`lower-case letters, digits and _, not beginning with a digit, up to ${maxNameLength} characters`),
);

export const dnsNameSchema = v.pipe(
  v.string("is not text"),
  v.regex(
    /^(?=.{1,253}$)(?:[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?\.)+[a-zA-Z][a-zA-Z0-9-]*$/,
    "is not a DNS name",
  ),
  v.description("a full DNS name: db.example.com"),
);

export const hostFolder = (example: string) =>
  v.pipe(
    v.string("is not text"),
    v.regex(/^\/\P{Cc}*$/u, "is not an absolute path"),
    v.transform((folder) => posix.resolve(folder)),
    v.notValue("/", "is the root folder"),
    v.description(`an absolute path on the Docker host: ${example}`),
  );
