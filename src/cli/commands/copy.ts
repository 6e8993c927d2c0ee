import { InvalidArgumentError, Option } from "commander";
import { requireCluster } from "../requireStack.ts";
import { type Cli, jsonOption, positiveIntegerOption } from "./builder.ts";

const actions = ["rules", "refresh", "try", "delete", "deleteAll", "dump"];

const action = (flags: string, description: string) => {
  const option = new Option(flags, description);
  return option.conflicts(actions.filter((each) => each !== option.attributeName()));
};

function parseName(name: string): string {
  if (/^[a-z0-9][a-z0-9-]{0,39}$/.test(name)) return name;
  throw new InvalidArgumentError("A name has up to 40 lower-case letters, digits and hyphens, such as pr-42.");
}

function parseSeconds(text: string): number {
  if (/^\d*\.?\d+$/.test(text)) return Number(text);
  throw new InvalidArgumentError("It has to be a number of seconds, such as 0.5.");
}

/** Adds the command for masked copies. */
export function addCopyCommand({ stackVerb, done }: Cli): void {
  stackVerb(
    "copy",
    "Create a masked copy of the database and print its connection string, or try a migration on one. Without a name, list the copies.",
    "0 done; 1 an error, or a migration that fails or blocks a table for longer than --max-lock; 130 after Ctrl-C.",
  )
    .usage("[name] [options]")
    .argument("[name]", "the copy, such as pr-42", parseName)
    .addOption(action("--rules", "draft the rules file from the catalog, or add the tables and columns that it lacks"))
    .addOption(action("--refresh", "build the masked base of all copies from the newest backup"))
    .addOption(
      action("--try <command>", "run a shell command on a fresh copy, with DATABASE_URL and PG* set, and report"),
    )
    .addOption(action("--delete", "delete the copy"))
    .addOption(action("--delete-all", "delete all copies and their base"))
    .addOption(action("--dump <file>", "write the masked base as a dump for pg_restore"))
    .addOption(
      new Option("--max-lock <seconds>", "with --try: for how long a table may be blocked (default: 1)").argParser(
        parseSeconds,
      ),
    )
    .addOption(
      positiveIntegerOption("--timeout <seconds>", "with --try: stop the command after this time (default: 3600)"),
    )
    .option("--image <name>", "with --try: run the command in a container that can reach only the copy")
    .option("--archive <file>", "with --image: a tar archive of that container's working directory")
    .addOption(new Option("--markdown", "with --try: print a comment for a pull request").conflicts("json"))
    .addOption(jsonOption)
    .action(async (name, options) => {
      const { copy } = await import("../copy.ts");
      done(await copy({ ...options, name, stack: await requireCluster(options.stack) }));
    });
}
