import { type Command, InvalidArgumentError, Option } from "commander";
import { requireCluster } from "../requireStack.ts";

export type Cli = ReturnType<typeof createCli>;

/** Helpers that add commands to `program`. A command's action passes its exit code to `done`. */
export function createCli(program: Command, done: (exitCode: number) => void) {
  const verb = (name: string, description: string, exitCodes: string) =>
    program
      .command(name)
      .usage("[options]")
      .description(description)
      .allowExcessArguments(false)
      .addHelpText("after", `\nExit codes: ${exitCodes}`);
  const stackVerb = (name: string, description: string, exitCodes: string) =>
    verb(name, description, exitCodes).option(
      "-s, --stack <name>",
      "the stack: a file configs/Pulumi.<name>.yaml (required)",
    );
  /** Adds a command that passes unknown options on to Pulumi's command of the same name. */
  const pulumiVerb = (name: string, description: string, refused = "") =>
    stackVerb(name, description, `0 done; 1 an error that the message explains${refused}; ${pulumiExitCodes}`)
      .allowUnknownOption()
      .allowExcessArguments()
      .addHelpText("after", `Further options go to Pulumi: see pulumi ${name} --help.`);
  /** Builds an action that imports a command, checks `--stack`, and runs the command with the parsed options. */
  const onCluster =
    <Options extends { readonly stack: string }>(load: () => Promise<(options: Options) => Promise<number>>) =>
    async (options: Options) => {
      const run = await load();
      done(await run({ ...options, stack: await requireCluster(options.stack) }));
    };
  return { program, done, verb, stackVerb, pulumiVerb, onCluster };
}

export const pulumiExitCodes = "130 cancelled by Ctrl-C; otherwise Pulumi's own.";

export const yesOption = new Option("-y, --yes", "do not ask for confirmation (the default without a terminal)");
export const jsonOption = new Option("--json", "print the result as JSON");

export const positiveIntegerOption = (flags: string, description: string) =>
  new Option(flags, description).argParser((text) => {
    if (/^[1-9]\d*$/.test(text)) return Number(text);
    throw new InvalidArgumentError("It has to be a whole number above 0.");
  });
