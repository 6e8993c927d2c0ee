import { Command, CommanderError } from "commander";
import packageJson from "../../package.json" with { type: "json" };
import { describeError } from "../docker/describeError.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStderr } from "../util/output.ts";
import { createCli } from "./commands/builder.ts";
import { addCopyCommand } from "./commands/copy.ts";
import { addDataCommands } from "./commands/data.ts";
import { addDeployCommands, addMaintenanceCommands } from "./commands/lifecycle.ts";
import { addMonitoringCommands } from "./commands/monitoring.ts";
import { addToolCommands } from "./commands/tools.ts";

/**
 * Runs one command line and returns the exit code. The files in commands/ define options and help texts, and import a
 * command's implementation only when it is called, to keep startup fast.
 */
export async function main(args: readonly string[]): Promise<number> {
  const program = new Command("postgres-cluster")
    .usage(`VERB [options]   as: ${commandLine("VERB")} [options]`)
    .description("Deploy, verify and operate a replicated PostgreSQL cluster on Docker.")
    .version(packageJson.version, "--version", "print the version of postgres-cluster")
    .exitOverride()
    .helpCommand(false)
    .showHelpAfterError("(more with --help)");
  let exitCode = 0;
  const cli = createCli(program, (code) => {
    exitCode = code;
  });
  addDeployCommands(cli);
  addMaintenanceCommands(cli);
  addMonitoringCommands(cli);
  addDataCommands(cli);
  addCopyCommand(cli);
  addToolCommands(cli);
  try {
    await program.parseAsync(args, { from: "user" });
    return exitCode;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode; // commander has already printed the message or the help
    writeStderr(`${describeError(error)}\n`);
    return 1;
  }
}
