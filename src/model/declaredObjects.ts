import { type Change, change, type Declared, difference, markAccessLoss } from "./change.ts";
import type { ClusterSpec } from "./clusterSpec.ts";

/** A declared database. It is owned by a role of the same name. */
export interface DatabaseSpec {
  readonly name: string;
  readonly locale?: string;
  readonly extensions: readonly string[];
  /** Extensions to drop. An extension that is in neither list is left alone. */
  readonly removedExtensions?: readonly string[];
  /** Whether to drop the database, with its data. */
  readonly remove: boolean;
}

/** A login role besides the owners of the databases. */
export interface RoleSpec {
  readonly name: string;
  readonly access: "read" | "write" | "replicate" | "granted";
  /** The databases that the role may log in to. */
  readonly databases: readonly string[];
  readonly connectionLimit?: number | undefined;
  readonly remove: boolean;
}

/** The names of all databases that should exist, the application's database first. */
export const declaredDatabases = ({ database, databases }: Pick<ClusterSpec, "database" | "databases">) => [
  ...new Set([database, ...databases.filter(({ remove }) => !remove).map(({ name }) => name)]),
];

interface NamedObject {
  readonly name: string;
  readonly remove: boolean;
}

/** The stack keys that list named objects, each with the noun for one object. */
const kinds = { databases: "database", roles: "role", slots: "slot" } as const;

/**
 * Applies a rename of `database` to the old spec, so that the rename does not also show as a change of every role and
 * slot that refers to it. If the old name is still declared in `databases`, nothing is renamed.
 */
export function withRenamedDatabase(old: ClusterSpec, { database, databases }: ClusterSpec): ClusterSpec {
  if (databases?.some(({ name }) => name === old.database)) return old;
  const newName = (name: string) => (name === old.database ? database : name);
  return {
    ...old,
    ...(old.databases && { databases: old.databases.map((each) => ({ ...each, name: newName(each.name) })) }),
    ...(old.roles && { roles: old.roles.map((each) => ({ ...each, databases: each.databases.map(newName) })) }),
    ...(old.slots && { slots: old.slots.map((each) => ({ ...each, database: newName(each.database) })) }),
  };
}

/** The changes to the declared databases, roles or slots. An object is dropped only if it has `remove: true`. */
export function declaredObjectChanges(key: keyof typeof kinds, old: Declared, current: Declared): readonly Change[] {
  const before: readonly NamedObject[] = withRenamedDatabase(old.spec, current.spec)[key] ?? [];
  const after: readonly NamedObject[] = current.spec[key] ?? [];
  const kind = kinds[key];
  const undeclared = before.filter(({ name, remove }) => !remove && after.every((each) => each.name !== name));
  const movedTo = { roles: current.spec.databases, databases: current.spec.roles, slots: [] }[key] ?? [];
  const edits = after.flatMap((each) => {
    const previous = before.find(({ name }) => name === each.name);
    if (each.remove) {
      return previous?.remove
        ? []
        : markAccessLoss(change("inPlace", [`${kind} ${each.name} is removed`], [], warnings[kind]));
    }
    if (previous === undefined || previous.remove) return change("inPlace", [`${kind} ${each.name}`]);
    const keys = Object.keys({ ...previous, ...each }) as (keyof NamedObject)[];
    const edits = keys.flatMap((name) => difference(`${name} of ${kind} ${each.name}`, previous[name], each[name]));
    if (key === "slots") return change("inPlace", edits, [], changedSlotWarning);
    const lost = key === "roles" ? lostAbilities(previous as RoleSpec, each as RoleSpec) : [];
    if (lost.length === 0) return change("inPlace", edits);
    return markAccessLoss(change("inPlace", edits, [], `${each.name} can no longer ${lost.join(", or ")}`));
  });
  const { moved = [], kept = [] } = Object.groupBy(undeclared, ({ name }) =>
    movedTo.some((each) => each.name === name) ? "moved" : "kept",
  );
  const describe = ({ name }: NamedObject) => `\`${key}\` no longer declares ${name}`;
  const loss =
    key === "roles"
      ? "the role loses the access that its entry gave it"
      : "the database is kept, but its owner is limited by its entry in `roles`";
  return [
    ...edits,
    ...markAccessLoss(change("inPlace", moved.map(describe), [], loss)),
    ...change(
      "inPlace",
      kept.map((each) => `${describe(each)}: it is kept as it is`),
    ),
  ];
}

const changedSlotWarning =
  "`up` refuses this while the old slot exists: declare it with `remove: true` first. Its CDC client then has to start over";

/** The abilities that a role loses, as verb phrases for a warning. */
function lostAbilities(previous: RoleSpec, role: RoleSpec): string[] {
  const revoked = previous.databases.filter((name) => !role.databases.includes(name));
  return [
    ...(previous.access !== "granted" && role.access === "granted" ? ["read tables without a grant"] : []),
    ...(previous.access === "write" && role.access !== "write" ? ["write"] : []),
    ...(previous.access === "replicate" && role.access !== "replicate" ? ["read changes from a slot"] : []),
    ...(revoked.length > 0 ? [`log in to ${revoked.join(", ")}`] : []),
  ];
}

const warnings: Readonly<Record<string, string>> = {
  database: "its data is deleted, and remains only in backups",
  role: "clients can no longer log in with this role",
  slot: "its CDC client misses all later changes, and the publication that was created with the slot is dropped",
};
