import { type Command, InvalidArgumentError, Option } from "commander";
import { commandLine } from "../../util/commandLine.ts";
import { requireCluster } from "../requireStack.ts";
import { type Cli, jsonOption, positiveIntegerOption } from "./builder.ts";

const roleOption = new Option("--role <name>", "a declared role, or monitor (default: the database's owner)");
const databaseOption = new Option(
  "--database <name>",
  "the database (default: the application's, or the role's first)",
);

/** Adds the commands that inspect a running cluster or connect to it. */
export function addMonitoringCommands({ stackVerb, done, onCluster }: Cli): void {
  stackVerb(
    "status",
    "Show the state of a cluster: its nodes, arbiter and proxy, and what is wrong. Needs neither Pulumi nor a password.",
    "0 healthy; 1 degraded: clients can write, but something is not as declared; 2 down or unreachable.",
  )
    .addOption(jsonOption)
    .action(onCluster(async () => (await import("../status.ts")).status));
  stackVerb(
    "psql",
    "Open psql on the current primary. It runs in the node's container, so no client has to be installed.",
    "psql's own; 1 also if no session could be opened.",
  )
    .usage("[options] [-- psql's options]")
    .allowExcessArguments()
    .addOption(new Option("--read-only", "on a standby").conflicts("node"))
    .option("--node <name>", "on this node, whatever its role")
    .addOption(databaseOption)
    .addOption(roleOption)
    .addOption(new Option("--superuser", "as postgres; needs neither Pulumi nor a password").conflicts("role"))
    .addHelpText("after", `Example: ${commandLine("psql")} --stack quorum -- -c "select version()"`)
    .action(async ({ stack, ...options }, command: Command) => {
      const { psql } = await import("../psql.ts");
      done(await psql({ stack: await requireCluster(stack), ...options, rest: command.args }));
    });
  stackVerb(
    "url",
    "Print a connection string, with its password. In $(…), npm run needs --silent.",
    "0 printed; 1 an error.",
  )
    .addOption(new Option("--pooled", "through the pool (`pooling` in the stack file)").conflicts("direct"))
    .option("--direct", "to the nodes, without the proxy (`nodes[].directPort` in the stack file)")
    .addOption(
      new Option("--public", "for clients without the cluster's CA (`serverCertificate` in the stack file)").conflicts([
        "direct",
        "container",
      ]),
    )
    .option(
      "--read-only",
      "to any healthy standby; with --direct, to the first standby that answers, or else the primary",
    )
    .addOption(
      new Option("--host <name>", "for an application on this host, such as a client host").conflicts([
        "direct",
        "public",
      ]),
    )
    .option("--container", "for a container in the cluster's Docker network")
    .addOption(databaseOption)
    .addOption(roleOption)
    .action(onCluster(async () => (await import("../url.ts")).url));
  stackVerb("logs", "Show the log of the primary, or of any container of the stack.", "0 shown; 1 an error.")
    .usage("[options] [NODE]")
    .argument("[NODE]", "a node, or arbiter, proxy, backup, pool … (default: the primary)")
    .option("-f, --follow", "keep printing new lines until Ctrl-C")
    .addOption(positiveIntegerOption("-n, --tail <lines>", "lines from the end (default: 100, and all with --since)"))
    .option("--since <duration>", "only lines newer than 30s, 10m, 2h or 1d", parseDurationSeconds)
    .action(async (name, { stack, ...options }) => {
      const { logs } = await import("../logs.ts");
      done(await logs({ stack: await requireCluster(stack), name, ...options }));
    });
  stackVerb("watch", "Show throughput and lag of every node until Ctrl-C.", "0 ended by Ctrl-C; 1 an error.")
    .addOption(jsonOption)
    .option("-i, --interval <seconds>", "time between updates", parseIntervalSeconds, 1)
    .action(onCluster(async () => (await import("../watch.ts")).watch));
  stackVerb(
    "top",
    "Show the busiest statements, the lock queues, and the largest and most bloated tables.",
    "0 shown; 1 an error, or a database could not be read.",
  )
    .addOption(jsonOption)
    .option("--node <name>", "of this node (default: the primary)")
    .addOption(positiveIntegerOption("-n, --limit <rows>", "statements and tables in each list").default(10))
    .action(onCluster(async () => (await import("../top.ts")).top));
  stackVerb(
    "open",
    "Serve a status page on this machine until Ctrl-C: the current state, remedies, charts of the last hour, and the lists of `top`.",
    "0 ended by Ctrl-C; 1 an error.",
  )
    .option("-p, --port <port>", "the port on 127.0.0.1 (default: a free one)", parsePort)
    .action(onCluster(async () => (await import("../open.ts")).open));
  stackVerb("verify", "Verify that replication works, as `up` does at its end.", "0 verified; 1 not verified.")
    .addOption(jsonOption)
    .action(onCluster(async () => (await import("../verify.ts")).verify));
}

function parseDurationSeconds(text: string): number {
  const [, count, unit] = /^([1-9]\d*)([smhd])$/.exec(text) ?? [];
  if (unit === undefined) throw new InvalidArgumentError("Give a number and a unit: 30s, 10m, 2h or 1d.");
  return Number(count) * { s: 1, m: 60, h: 3600, d: 86_400 }[unit]!;
}

function parsePort(text: string): number {
  const value = Number(text);
  if (Number.isInteger(value) && value >= 1 && value <= 65_535) return value;
  throw new InvalidArgumentError("1 to 65535 are allowed.");
}

function parseIntervalSeconds(text: string): number {
  const value = Number(text);
  if (value >= 0.1 && value <= 3600) return value;
  throw new InvalidArgumentError("0.1 to 3600 are allowed.");
}
