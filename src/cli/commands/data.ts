import { Option } from "commander";
import { requireCluster } from "../requireStack.ts";
import { type Cli, jsonOption, yesOption } from "./builder.ts";

const repositoryOption = (byDefault: string) =>
  new Option("--repository <name>", `with \`backups.second\`: the repository to use (default: ${byDefault})`).choices([
    "first",
    "second",
  ]);

const repositoryAtOption = new Option(
  "--repository-at <time>",
  "read a bucket with versioning as it was at this time, before its backups were deleted",
);

/** Adds the commands that back up, restore and import data. */
export function addDataCommands({ stackVerb, done, onCluster }: Cli): void {
  stackVerb("backup", "Take a backup now, and run a restore test on it.", "0 taken and tested; 1 failed.")
    .option("--full", "take a full backup (default: a differential one)")
    .option("--only-prove", "take no backup; only repeat the restore test of the newest one")
    .addOption(
      new Option(
        "--accept-loss",
        "take no backup; accept that backups have vanished, so that `status` passes again",
      ).conflicts(["full", "onlyProve"]),
    )
    .addOption(repositoryOption("both"))
    .action(onCluster(async () => (await import("../backups.ts")).backup));
  stackVerb(
    "backups",
    "List the backups and the recovery window.",
    "0; 1 if the last attempt failed, or backups have vanished.",
  )
    .addOption(repositoryOption("both; with --repository-at, first"))
    .addOption(repositoryAtOption)
    .addOption(jsonOption)
    .action(onCluster(async () => (await import("../backups.ts")).backups));
  stackVerb(
    "restore",
    "Point-in-time recovery from a stack's backups, even if its cluster is gone: as a new stack, in place, or for one database.",
    "0 restored and verified; 1 failed, or refused.",
  )
    .option("--as <stack>", "restore into a new stack; the current cluster is not touched")
    .option(
      "--local",
      "with --as: one node on this machine's Docker Engine; needs no host of the stack, and only reads the backups",
    )
    .option("--in-place", "restore into the current cluster; its data is kept aside")
    .addOption(
      new Option(
        "--database <name>",
        "only this database, into the running cluster; without --to, as it was when it was dropped",
      ).conflicts(["as", "local", "inPlace", "takeOver", "postgres"]),
    )
    .option("--take-over", "with --in-place: confirm that the other cluster that wrote these backups is gone for good")
    .addOption(yesOption)
    .option(
      "--to <moment>",
      'the recovery target: a time ("2026-12-17 10:00", also with a zone), an LSN or a restore point (default: the latest)',
    )
    .option(
      "--postgres <version>",
      "with --as: use this version's backups (default: the version in use at the target)",
      Number,
    )
    .option(
      "--backup <label>",
      "the backup to start from, or the monthly backup to restore (default: the last one before the target)",
    )
    .addOption(repositoryOption("first"))
    .addOption(repositoryAtOption)
    .action(async ({ stack, ...options }) => {
      if (options.database !== undefined) {
        const { restoreDatabase } = await import("../../operations/restore/restoreDatabase.ts");
        return done(await restoreDatabase({ stack: await requireCluster(stack), ...options }));
      }
      const { restore } = await import("../../operations/restore/restore.ts");
      done(await restore({ stack: await requireCluster(stack), ...options }));
    });
  stackVerb(
    "import",
    "Copy a database of PostgreSQL 12 or newer into the cluster, and compare every row. Without --follow, the source is only read.",
    "0 every row was copied; 1 failed, or refused; 130 after Ctrl-C, which removes what was copied.",
  )
    .option("--from <source>", "postgres://user@host:5432/database, a dump (file or folder), or volume:NAME")
    .option("--into <database>", "a database of the cluster, created if missing (default: the application's)")
    .option("--follow", "keep replicating after the copy, until --finish")
    .option("--finish", "cut over: close the source for writes, and apply its last changes; writes pause for seconds")
    .option("--abandon", "stop replicating; the source database stays as it is")
    .addOption(jsonOption)
    .action(onCluster(async () => (await import("../import.ts")).importDatabase));
}
