import { type Command, Option } from "commander";
import { scenarioNames, scenarioSummaries } from "../../operations/drill/scenarioNames.ts";
import { commandName, isInstalled } from "../../util/commandLine.ts";
import { requireStack } from "../requireStack.ts";
import { type Cli, jsonOption, positiveIntegerOption } from "./builder.ts";

const scenarioList = scenarioNames.map((name) => `  ${name.padEnd(14)}${scenarioSummaries[name]}`).join("\n");

const testSelection = `
Choosing tests:
  --all               all tests
  --shard K/N         the Kth of N equally long parts of the tests on containers
  --changed [COMMIT]  the tests of features whose source or its imports differ from COMMIT (default: HEAD)
  --record            record each file's duration, which is used to balance the shards`;

/** Adds fault drills, load generation and `env`; in a clone of this repository, also the commands for its development. */
export function addToolCommands({ verb, stackVerb, done, onCluster }: Cli): void {
  stackVerb(
    "drill",
    "Inject a fault into the live cluster while clients write, and account for every row. The cluster must recover unaided.",
    "0 no acknowledged row is lost, and the cluster has recovered; 1 otherwise; 130 after Ctrl-C, which undoes the fault.",
  )
    .addOption(new Option("--scenario <name>", "the fault, see below").choices(scenarioNames).default("kill"))
    .addOption(positiveIntegerOption("--clients <number>", "clients that write").default(8))
    .option("--pooled", "clients connect through the pool (`pooling` in the stack file)")
    .addOption(
      new Option("--direct", "clients connect to the nodes (`nodes[].directPort` in the stack file)").conflicts(
        "pooled",
      ),
    )
    .addOption(positiveIntegerOption("--rate <number>", "total rows per second").default(500))
    .addOption(jsonOption)
    .addHelpText("after", `\nScenarios:\n${scenarioList}`)
    .action(onCluster(async () => (await import("../drill.ts")).drill));
  stackVerb(
    "load",
    "Insert rows through the connection string, or read them from the standbys, and measure throughput and latency.",
    "0 every row was acknowledged or read; 1 otherwise; 130 after Ctrl-C.",
  )
    .addOption(positiveIntegerOption("--rows <number>", "rows to insert, or to read").default(10_000))
    .addOption(positiveIntegerOption("--clients <number>", "concurrent connections").default(8))
    .addOption(positiveIntegerOption("--rate <number>", "total rows per second (default: unlimited)"))
    .option("--read", "read rows of an earlier load from the standbys")
    .addOption(jsonOption)
    .action(onCluster(async () => (await import("../load.ts")).load));
  verb(
    "env",
    `Print what a shell needs to call Pulumi directly: eval "$(${commandName("env")})"`,
    "0 printed; 1 an error.",
  )
    .option("-s, --stack <name>", "also create this stack if it does not exist yet")
    .action(async ({ stack }) => {
      const { env } = await import("../env.ts");
      done(await env({ stack: stack === undefined ? undefined : await requireStack(stack) }));
    });
  if (isInstalled) return;
  verb(
    "test",
    "Set up as `up` does, then run the unit and smoke tests. Other arguments go to vitest.",
    "0 all passed; 1 one failed, or was skipped without being listed; 2 wrong options.",
  )
    .addHelpText("after", testSelection)
    .allowUnknownOption()
    .allowExcessArguments()
    .action(async (_options, command: Command) => done(await (await import("../test.ts")).test(command.args)));
  verb(
    "check",
    "Check types, lint, format and the tests that need no Docker.",
    "0 all passed; otherwise that of the first check that failed.",
  ).action(async () => done(await (await import("../check.ts")).check()));
}
