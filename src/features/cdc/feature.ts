import * as v from "valibot";
import { slotOf } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { declaredDatabases, declaredObjectChanges } from "../../model/declaredObjects.ts";
import type { Feature } from "../../model/feature.ts";
import type { Keys } from "../../model/keys/key.ts";
import { booleanSchema, choice, maxNameLength } from "../../model/keys/schemas.ts";
import { refuseDuplicateNames, type Section, type Values } from "../../model/keys/section.ts";

const slotSchema = v.pipe(
  v.string("is not text"),
  v.regex(/^[a-z0-9_]+$/, "is not a slot's name"),
  v.maxLength(maxNameLength, "is too long"),
  v.check((name) => !/^(?:_|pg_|subscriber_)/.test(name), "begins like the cluster's own slots"),
  v.description(`lower-case letters, digits and _, up to ${maxNameLength} characters`),
);

export const keys = {
  slots: {
    text: "Logical replication slots for change data capture (CDC) clients such as Debezium. They are synchronized to the standbys, so they survive a failover. Deleting an entry does not drop its slot: use `remove`.",
    isList: true,
    keys: {
      name: {
        text: "The name of the slot. With the plugin `pgoutput`, an empty publication of the same name is created with it.",
        schema: slotSchema,
        required: true,
      },
      plugin: {
        text: "The output plugin, which determines the format of the changes. It cannot be changed on an existing slot.",
        schema: choice(["pgoutput", "wal2json", "test_decoding"], "plugin of the image"),
        default: "pgoutput",
      },
      database: {
        text: "The database whose changes the slot delivers. It cannot be changed on an existing slot.",
        schema: v.pipe(v.string("is not text"), v.description("a declared database")),
        otherwise: "`database`",
      },
      remove: {
        text: "`true` drops the slot, and the publication that was created with it. The unread changes are lost.",
        schema: booleanSchema,
        default: false,
      },
    },
  },
} satisfies Keys;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    readonly slots: readonly SlotSpec[];
  }
}

/** A logical replication slot for a CDC client, which survives a failover. */
export type SlotSpec = Omit<Values<typeof keys.slots.keys>, "plugin" | "database"> & {
  readonly plugin: string;
  readonly database: string;
};

/** Replication slots for change data capture (CDC). */
export const slots: Feature = {
  keys,
  read: (root: Section<typeof keys>, spec) =>
    root.get("slots") === undefined ? { slots: [] } : { slots: readSlots(root, spec) },
  // Recent minor releases of PostgreSQL load only the listed output plugins; by default, the two built-in ones.
  settings(settings, { slots = [] }) {
    if (!slots.some(({ plugin, remove }) => plugin === "wal2json" && !remove)) return settings;
    const { postgresql } = settings;
    const parameters = { output_plugin_libraries: "pgoutput, test_decoding, wal2json", ...postgresql.parameters };
    return { ...settings, postgresql: { ...postgresql, parameters } };
  },
  edits: (before, after) => declaredObjectChanges("slots", before, after),
};

function readSlots(root: Section<typeof keys>, spec: ClusterSpec): ClusterSpec["slots"] {
  const databases = declaredDatabases(spec);
  const sections = root.sections("slots", "a list of slots, each { name: debezium }");
  refuseDuplicateNames(sections);
  const declaredDatabase = v.pipe(v.picklist(databases, "is not declared"), v.description(databases.join(", ")));
  return sections.map((section) => {
    const { database: _, ...slot } = section.values();
    if (spec.nodes.some(({ name }) => slotOf(name) === slot.name)) {
      section.refuse("name", "is the slot of a node", "a different name");
    }
    return { ...slot, database: section.readOr("database", databases[0]!, declaredDatabase) };
  });
}
