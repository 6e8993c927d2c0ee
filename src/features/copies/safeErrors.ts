import pg from "pg";
import type { Container } from "../../docker/container.ts";
import { UserError } from "../../util/userError.ts";
import type { Table } from "./catalog.ts";

// Any part of an error about original rows may quote one: its message, its detail, its context, and whatever a function raises. So none of
// it is printed. An error is described only with names that are known from elsewhere.

/** Returns the condition name of an SQLSTATE, such as `unique_violation`. */
export type NameCondition = (code: string | undefined) => string;

export async function readConditionNames(container: Container): Promise<NameCondition> {
  const file = await container.run(["sh", "-c", 'cat "$(pg_config --sharedir)/errcodes.txt"']);
  const names = new Map([...file.matchAll(/^(\w{5}) +E +\w+ +(\w+)$/gm)].map(([, code, name]) => [code, name]));
  return (code) => names.get(code) ?? (code ? "an SQLSTATE that a function has defined" : "the connection was lost");
}

/** The SQLSTATE in the output of psql, whose VERBOSITY is `sqlstate` or `verbose`. */
export const codeIn = (stderr: string): string | undefined => /^ERROR: {2}(\w{5})\b/m.exec(stderr)?.[1];

const remedies: Readonly<Record<string, string>> = {
  unique_violation: "Different values must stay different, as they do with hash, scramble and keep",
  check_violation:
    'Use scramble, which keeps the format, a valid value in { sql: "…" }, or keep if the values are no secret',
  string_data_right_truncation: "The result is too long. The masks text and scramble keep the length",
  foreign_key_violation: "Give the columns on both sides of the key the same mask",
  not_null_violation: "The rule must not return null",
};

/** `condition`: the name of an SQLSTATE. */
export const withRemedy = (problem: string, condition: string): string =>
  remedies[condition] ? `${problem}. ${remedies[condition]}` : problem;

/** Names the constraint only if the table has one of that name. */
export function describeRejection(table: Table, condition: string, constraint = ""): string {
  return withRemedy(table.constraints.includes(constraint) ? `${condition} of ${constraint}` : condition, condition);
}

/** For `catch`: replaces an error of PostgreSQL with its condition name. `step`: what has failed. */
export const rethrowWithoutMessage =
  (step: string, nameCondition: NameCondition) =>
  (error: unknown): never => {
    throw error instanceof pg.DatabaseError ? new UserError(`${step} failed: ${nameCondition(error.code)}`) : error;
  };
