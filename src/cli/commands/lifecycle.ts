import { type Command, Option } from "commander";
import { isInstalled } from "../../util/commandLine.ts";
import { requireStack } from "../requireStack.ts";
import { type Cli, jsonOption, positiveIntegerOption, pulumiExitCodes, yesOption } from "./builder.ts";

const allowLockoutOption = new Option(
  "--allow-lockout",
  "accept that the applications on a host that has missed an `up` cannot connect until the next one",
);

const allowDataLossOption = new Option(
  "--allow-data-loss",
  "proceed even if unlogged tables are emptied or replication slots are lost; `up` also recreates a dropped database, empty",
);

export function addDeployCommands({ program, verb, pulumiVerb, done }: Cli): void {
  if (isInstalled) {
    verb(
      "init",
      "Create a project with a stack: in this folder, or in the subfolder postgres-cluster if this one has an application's package.json.",
      "0 done; 1 an error.",
    )
      .option("-s, --stack <name>", "the name of the first stack", "quorum")
      .action(async ({ stack }) => {
        const { init } = await import("../init.ts");
        done(await init({ cwd: process.cwd(), stack, commands: program.commands.map((each) => each.name()) }));
      });
  }
  pulumiVerb("up", "Install what this machine lacks, then create or update the cluster as its stack file declares.")
    .addOption(yesOption)
    .addOption(allowDataLossOption)
    .action(async ({ stack, yes, allowDataLoss }, command: Command) => {
      const { up } = await import("../../operations/up/up.ts");
      const code = await up({ stack: await requireStack(stack), yes, allowDataLoss, rest: command.args });
      // With further options for Pulumi, such as --target or --json, the cluster may be incomplete, or a program reads the output.
      if (code === 0 && command.args.length === 0) await (await import("../howToConnect.ts")).printHowToConnect(stack);
      done(code);
    });
  pulumiVerb("preview", "Show what `up` would change, and the impact on the running cluster.", ", or `up` would refuse")
    .option("--against <revision>", "compare the stack files with a git revision; needs no Docker, state or passphrase")
    .addOption(new Option("--markdown", "print a comment for a pull request").conflicts(["json", "diff"]))
    .addOption(jsonOption)
    .addOption(new Option("--diff", "print Pulumi's own preview, with every detail").conflicts(["json", "against"]))
    .action(async ({ stack, against, markdown, json, diff }, command: Command) => {
      const { preview, previewAgainst } = await import("../preview.ts");
      const format = markdown ? "markdown" : json ? "json" : "text";
      if (against !== undefined) done(await previewAgainst(against, stack, format));
      else done(await preview({ stack: await requireStack(stack), format, diff, rest: command.args }));
    });
  verb("comment", "Post a report on its pull request, from a GitHub Actions or GitLab CI job.", "0 done; 1 an error.")
    .requiredOption("--file <path>", "the output of `preview --markdown` or of `copy --try --markdown`")
    .addOption(
      new Option("--topic <name>", "a pull request has one comment on each topic")
        .choices(["preview", "migration"])
        .default("preview"),
    )
    .option("--head <owner:branch>", "GitHub: the source branch of the pull request")
    .action(async (options) => done(await (await import("../comment.ts")).comment(options)));
}

export function addMaintenanceCommands({ stackVerb, pulumiVerb, done, onCluster }: Cli): void {
  stackVerb(
    "switchover",
    "Make another node the primary. Writes pause for about a second. Refuses if data would be lost, and lists it.",
    "0 done, and every standby replicates; 1 an error, or refused.",
  )
    .option("--to <node>", "the node to promote (default: the healthiest standby)")
    .addOption(allowDataLossOption)
    .addOption(allowLockoutOption)
    .option("--wait", "wait up to a minute for pooled transactions to end, and change nothing if one does not")
    .action(onCluster(async () => (await import("../../operations/switchover.ts")).switchover));
  stackVerb(
    "failover",
    "Promote a standby manually when Patroni will not, because committed rows could be lost.",
    "0 done; 1 an error, or refused.",
  )
    .option("--to <node>", "the node to promote (default: the one that has received the most WAL)")
    .option("--allow-data-loss", "accept the loss of rows that only the failed nodes had")
    .option("--other-site-not-promoted", "resume writes on a primary site that waits for the other site")
    .action(onCluster(async () => (await import("../../operations/failover.ts")).failover));
  stackVerb(
    "drain",
    "Take a host out of service for maintenance: moves the primary away, lets transactions end, and stops its containers.",
    "0 the host may be switched off; 1 an error, or the cluster cannot spare the host.",
  )
    .requiredOption("--host <name>", "one of `hosts`")
    .addOption(positiveIntegerOption("--timeout <seconds>", "how long to wait for open transactions").default(60))
    .addOption(allowDataLossOption)
    .addOption(allowLockoutOption)
    .action(onCluster(async () => (await import("../../operations/drain/drain.ts")).drain));
  stackVerb("undrain", "Put a drained host back in service.", "0 the host has caught up; 1 an error.")
    .requiredOption("--host <name>", "one of `hosts`")
    .addOption(positiveIntegerOption("--timeout <seconds>", "how long to wait for the host to boot").default(600))
    .action(onCluster(async () => (await import("../../operations/drain/undrain.ts")).undrain));
  stackVerb(
    "adopt",
    "Take over a running cluster whose Pulumi state or passphrase is lost. Nothing restarts, and its passwords and its CA stay.",
    "0 done; 1 an error, or refused.",
  )
    .addOption(yesOption)
    .action(onCluster(async () => (await import("../../operations/adopt/adopt.ts")).adopt));
  stackVerb(
    "rotate",
    "Rotate passwords or certificates: increments `rotation` in the stack file, and runs `up`.",
    `0 done and verified; 1 an error; ${pulumiExitCodes}`,
  )
    .option("--passwords", "the passwords of database owners, declared roles and monitor")
    .option("--certificates", "the cluster's key and certificate; clients are not affected")
    .option("--ca", "the certificate authority; clients may trust the old or the new one until --finish")
    .option("--finish", "with --ca: stop trusting the old CA")
    .addOption(allowLockoutOption)
    .action(onCluster(async () => (await import("../../operations/rotate.ts")).rotate));
  stackVerb(
    "update",
    "Apply PostgreSQL's and Debian's security fixes: rebuilds the image, and replaces the nodes in a rolling update.",
    `0 done and verified; 1 an error, or refused; ${pulumiExitCodes}`,
  )
    .addOption(allowDataLossOption)
    .option("--pool", "update the pool as well: its clients have to reconnect")
    .action(onCluster(async () => (await import("../../operations/update.ts")).update));
  stackVerb(
    "upgrade",
    "Upgrade to another major version of PostgreSQL: new nodes replicate from the current ones until the cutover.",
    "0 done; 1 refused, or the cluster is not verified.",
  )
    .option("--to <version>", "create nodes with this version, and start replicating to them", Number)
    .option("--finish", "cut over to the new nodes: writes pause for about a second; the old nodes keep replicating")
    .option("--back", "roll back to the old version, keeping everything written since the cutover")
    .option("--done", "remove the nodes with the old version; their data is kept")
    .option("--abandon", "before --finish: remove the nodes with the new version")
    .option("--no-rehearsal", "with --to: skip the rehearsal on the newest backup, for example after a preview")
    .option("--allow-data-loss", "with --finish or --back: accept that a disconnected CDC client misses unread changes")
    .addOption(allowLockoutOption)
    .action(onCluster(async () => (await import("../upgrade.ts")).upgrade));
  stackVerb(
    "sync-sequences",
    "Set the subscribers' sequences, which PostgreSQL does not replicate, to the publisher's (mode logical).",
    "0 done; 1 an error.",
  )
    .addOption(jsonOption)
    .action(onCluster(async () => (await import("../syncSequences.ts")).syncSequences));
  pulumiVerb("destroy", "Remove the cluster. Its data volumes are kept, and adopted by a later `up`.")
    .addOption(yesOption)
    .option("--delete-data", "remove the data volumes as well")
    .option("--forget", "work without Pulumi's state, if the state or its passphrase is lost")
    .action(async ({ stack, yes, deleteData, forget }, command: Command) => {
      const { destroy } = await import("../../operations/destroy.ts");
      done(await destroy({ stack: await requireStack(stack), yes, deleteData, forget, rest: command.args }));
    });
}
