import { change, difference } from "../../model/change.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { declaredDatabases } from "../../model/declaredObjects.ts";
import type { Feature } from "../../model/feature.ts";
import type { Keys } from "../../model/keys/key.ts";
import { databaseSchema, hostFolder, size, text, wholeNumber } from "../../model/keys/schemas.ts";
import type { Section, Values } from "../../model/keys/section.ts";
import { commandLine } from "../../util/commandLine.ts";

const keys = {
  copies: {
    text: "Masked copies of a database, for pull requests and laptops. They run on the host of the backups. See [Masked copies](../how-to/copies.md).",
    keys: {
      rules: {
        text: "The file in `configs/` that says how each column is masked. `copy --rules` drafts it.",
        schema: text("a file in configs/: copies.yaml"),
        required: true,
      },
      database: { text: "The database to copy.", schema: databaseSchema, otherwise: "the application's" },
      days: { text: "Days after which a copy deletes itself.", schema: wholeNumber(1, 90), default: 3 },
      max: { text: "How many copies may exist at once.", schema: wholeNumber(1, 100), default: 10 },
      memory: {
        text: "The memory limit of each copy.",
        schema: size(2 ** 28, 2 ** 40, 2 ** 20, "a size from 256MB to 1TB"),
        default: "1GB",
      },
      folder: {
        text: "An existing folder on the Docker host for the base and the copies. On XFS or btrfs, they share their unchanged blocks.",
        schema: hostFolder("/srv/copies"),
        otherwise: "a Docker volume",
      },
    },
  },
} satisfies Keys;

export type CopiesSpec = Values<typeof keys.copies.keys> & { readonly database: string };

export type PlanWithCopies = ClusterPlan & { readonly copies: CopiesSpec };

export const copyCommand = ({ stack }: Pick<ClusterPlan, "stack">): string => `${commandLine("copy")} --stack ${stack}`;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    readonly copies?: CopiesSpec;
  }
}

/** Declares no resource: the command `copy` creates the base and the copies, outside Pulumi's state. See ADR 0102. */
export const copies: Feature = {
  keys,
  read(root: Section<typeof keys>, spec) {
    if (root.get("copies") === undefined) return {};
    const section = root.section("copies");
    const { database = spec.database, ...values } = section.values();
    const declared = declaredDatabases(spec);
    if (!declared.includes(database)) section.refuse("database", "is not declared", declared.join(", "));
    if (!spec.backups) root.refuse("copies", "are made from backups, which are turned off", "no value");
    return { copies: { ...values, database } };
  },
  edits({ spec: { copies: old } }, { spec: { copies: current } }) {
    if (old && !current) return change("inPlace", ["`copies` is removed: the base stays until `copy --delete-all`"]);
    const edit = (name: keyof CopiesSpec) => difference(`copies.${name}`, old?.[name], current?.[name]);
    return change("inPlace", (["rules", "database", "days", "max", "memory", "folder"] as const).flatMap(edit));
  },
};
