import * as v from "valibot";
import { imageHasExtension } from "../../model/buildArgs.ts";
import { type Change, change, type Declared } from "../../model/change.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { DatabaseSpec, RoleSpec } from "../../model/declaredObjects.ts";
import { declaredDatabases, declaredObjectChanges, withRenamedDatabase } from "../../model/declaredObjects.ts";
import type { Feature } from "../../model/feature.ts";
import { parametersOf } from "../../model/guarantees.ts";
import type { Keys } from "../../model/keys/key.ts";
import { parseNumber } from "../../model/keys/parameters.ts";
import { booleanSchema, choice, databaseSchema, textList, wholeNumber } from "../../model/keys/schemas.ts";
import { refuseDuplicateNames, type Section } from "../../model/keys/section.ts";
import { isRemoved, keepLibraries, librariesOf, withLibraries } from "./libraries.ts";

const extension = v.pipe(v.string(), v.regex(/^[a-z][a-z0-9_-]*$/));

/** The libc locales in the image. Any other locale is an ICU locale. */
export const libcLocales = ["C", "C.UTF-8", "en_US.UTF-8"];

/** A language tag in the form in which PostgreSQL stores it. */
const languageTag = /^[a-z]{2,3}(-[A-Z][a-z]{3})?(-[A-Z]{2}|-\d{3})?(-u(-[a-z0-9]{2,8})+)?$/;

const locale = v.pipe(
  v.string(),
  v.check((name) => libcLocales.includes(name) || languageTag.test(name), "is not a locale that the cluster has"),
  v.description(`${libcLocales.join(", ")}, or an ICU language tag: hu, de-AT, en-u-kn`),
);

export const keys = {
  databases: {
    text: "Additional databases. Each gets an owner role of the same name and its own connection string. An entry with the name of `database` declares the extensions of that database. Deleting an entry does not drop its database: use `remove`.",
    isList: true,
    keys: {
      name: { text: "The name of the database, and of the role that owns it.", schema: databaseSchema, required: true },
      locale: {
        text: "The locale by which the database sorts and compares text. It cannot be changed once the database exists. The encoding is always UTF-8.",
        schema: locale,
        otherwise: "`C.UTF-8`, or that of the existing database",
      },
      extensions: {
        text: "The extensions to create in the database. Every image includes PostgreSQL's own extensions, pgvector (`vector`), `pg_cron`, `pgaudit`, `pg_partman` and `pg_repack`. Others, such as `postgis` and `timescaledb`, are added to the image when they are declared, if Debian packages them.",
        schema: v.pipe(
          v.array(
            v.union([extension, v.strictObject({ name: extension, remove: v.literal(true) })]),
            "is not a list of extensions",
          ),
          v.description("a list of extensions: vector, pg_trgm; or { name: vector, remove: true }"),
        ),
        type: "readonly (string | { readonly name: string; readonly remove: true })[]",
        default: [],
      },
      remove: {
        text: "`true` drops the database, with its data, slots and owner.",
        schema: booleanSchema,
        default: false,
      },
    },
  },
  roles: {
    text: "Login roles in addition to the database owners. Each gets its own connection string. Deleting an entry does not drop its role: use `remove`.",
    isList: true,
    keys: {
      name: { text: "The name of the role, which no database may have.", schema: databaseSchema, required: true },
      access: {
        text: "The role's privileges on all tables, including future ones. `read`: read them. `write`: read and write them. `replicate`: read them, bypassing row-level security, and stream their changes from a replication slot. `granted`: only the privileges that you grant yourself, for example to use row-level security.",
        schema: choice(["read", "write", "replicate", "granted"], "kind of access"),
        default: "read",
      },
      databases: {
        text: "The databases that the role may connect to.",
        schema: textList("a list of declared databases"),
        otherwise: "`database`",
      },
      connectionLimit: {
        text: "The maximum number of concurrent connections of the role.",
        schema: wholeNumber(1, 10_000),
        otherwise: "no limit",
      },
      remove: {
        text: "`true` drops the role and terminates its sessions. `up` refuses that while the role owns objects or has been granted privileges on them.",
        schema: booleanSchema,
        default: false,
      },
    },
  },
} satisfies Keys;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    /** Additional databases. An entry for `database` itself declares only its extensions. */
    readonly databases: readonly DatabaseSpec[];
    readonly roles: readonly RoleSpec[];
  }
}

/** Databases, their extensions, and roles besides the application's own. */
export const databases: Feature = {
  keys,
  read: readDatabases,
  settings(settings, { databases = [] }) {
    const libraries = librariesOf(databases);
    return Object.keys(libraries).length > 0 ? withLibraries(settings, libraries) : settings;
  },
  keepSettings: (settings, present, { databases = [] }) => keepLibraries(settings, present, databases),
  edits: (before, after) => [
    ...refuseMissingPackages(before.spec, after.spec),
    ...refuseMovingCron(withRenamedDatabase(before.spec, after.spec), after.spec),
    ...sharedMemoryRisks(before, after),
    ...declaredObjectChanges("databases", before, after),
    ...declaredObjectChanges("roles", before, after),
  ],
};

function readDatabases(
  root: Section<typeof keys>,
  { database: mainDatabase }: ClusterSpec,
): Pick<ClusterSpec, "databases" | "roles"> {
  const databases = root.get("databases") === undefined ? [] : readDatabaseList(root);
  if (databases.some(({ name, remove }) => name === mainDatabase && remove)) {
    root.refuse("databases", `would remove ${mainDatabase}, which is \`database\``, "another one");
  }
  const roles =
    root.get("roles") === undefined ? [] : readRoles(root, declaredDatabases({ database: mainDatabase, databases }));
  return { databases, roles };
}

function readDatabaseList(root: Section<typeof keys>): readonly DatabaseSpec[] {
  const sections = root.sections("databases", "a list of databases, each { name: keycloak }");
  refuseDuplicateNames(sections);
  const databases = sections.map((section) => {
    const entries = section.read("extensions");
    const removed = entries.flatMap((each) => (typeof each === "string" ? [] : [each.name]));
    const locale = section.read("locale");
    return {
      name: section.required("name", ""),
      ...(locale !== undefined && { locale }),
      extensions: entries.filter((each) => typeof each === "string"),
      ...(removed.length > 0 && { removedExtensions: removed }),
      remove: section.read("remove"),
    };
  });
  const withCron = databases.filter(({ extensions, remove }) => !remove && extensions.includes("pg_cron"));
  if (withCron.length > 1) {
    const names = withCron.map(({ name }) => name).join(", ");
    const other = withCron[1]!.name;
    const job = `select cron.schedule_in_database('NAME', '0 3 * * *', 'STATEMENT', '${other}', '${other}')`;
    root.refuse(
      "databases",
      `has pg_cron in ${names}`,
      `one database with it. For jobs in others, as superuser there: ${job}`,
    );
  }
  return databases;
}

function readRoles(root: Section<typeof keys>, databases: readonly string[]): readonly RoleSpec[] {
  const sections = root.sections("roles", "a list of roles, each { name: analyst }");
  refuseDuplicateNames(sections);
  const known = v.picklist(databases, "names a database that is not declared");
  const listSchema = v.pipe(v.array(known, "is not a list"), v.description(`a list of ${databases.join(", ")}`));
  return sections.map((section) => {
    const name = section.required("name", "");
    if (databases.includes(name)) section.refuse("name", "is the owner of a database", "a different name");
    const connectionLimit = section.read("connectionLimit");
    return {
      name,
      access: section.read("access"),
      databases: section.readOr("databases", [databases[0]!], listSchema),
      ...(connectionLimit !== undefined && { connectionLimit }),
      remove: section.read("remove"),
    };
  });
}

/** The image has an extension's files only while the extension is declared, and its tables cannot be read without them. */
function refuseMissingPackages({ databases: old = [] }: ClusterSpec, spec: ClusterSpec): readonly Change[] {
  return old.flatMap(({ name, remove, extensions }) =>
    extensions
      .filter((each) => !remove && !imageHasExtension(spec, each))
      .filter((each) => !isRemoved(spec.databases, name, each))
      .flatMap((each) => {
        const what = `${each} of ${name} is no longer declared, so its files would be removed from the image`;
        return change("refused", [what], [], `declare it, or { name: ${each}, remove: true }`);
      }),
  );
}

/** A parallel HNSW index build allocates all of `maintenance_work_mem` in shared memory. Warns once, at the edit that exceeds it. */
function sharedMemoryRisks(before: Declared, after: Declared): readonly Change[] {
  const tooSmall = ({ spec, plan }: Declared) =>
    (spec.databases ?? []).some(({ extensions, remove }) => !remove && extensions.includes("vector"))
      ? spec.nodes.filter(({ name, resources }) => {
          const kilobytes = parseNumber(String(parametersOf(plan, name).maintenance_work_mem ?? 0), "kB");
          return (kilobytes ?? 0) * 1024 >= resources.shmSize;
        })
      : [];
  const alreadyTooSmall = tooSmall(before).map(({ name }) => name);
  const nodes = tooSmall(after).flatMap(({ name }) => (alreadyTooSmall.includes(name) ? [] : [name]));
  if (nodes.length === 0) return [];
  const danger =
    "building an HNSW index fails with `could not resize shared memory segment`: raise `resources.shmSize` above it";
  return change(
    "reload",
    ["maintenance_work_mem does not fit into resources.shmSize"],
    nodes.length < after.spec.nodes.length ? nodes : [],
    danger,
  );
}

/** pg_cron runs the jobs of only one database. */
function refuseMovingCron({ databases: old = [] }: ClusterSpec, { databases = [] }: ClusterSpec): readonly Change[] {
  const [from, to] = [librariesOf(old).pg_cron, librariesOf(databases).pg_cron];
  if (!from || !to || from === to || isRemoved(databases, from, "pg_cron")) return [];
  const what = `pg_cron would move to ${to}, and the jobs in ${from} would stop running`;
  const remedy = `keep it in ${from}; or save the jobs (table cron.job), and give ${from} { name: pg_cron, remove: true }`;
  return change("refused", [what], [], remedy);
}
