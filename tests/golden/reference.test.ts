import { readFileSync } from "node:fs";
import { Command } from "commander";
import * as v from "valibot";
import { expect, test } from "vitest";
import { stringify } from "yaml";
import packageJson from "../../package.json" with { type: "json" };
import { createCli } from "../../src/cli/commands/builder.ts";
import { addCopyCommand } from "../../src/cli/commands/copy.ts";
import { addDataCommands } from "../../src/cli/commands/data.ts";
import { addDeployCommands, addMaintenanceCommands } from "../../src/cli/commands/lifecycle.ts";
import { addMonitoringCommands } from "../../src/cli/commands/monitoring.ts";
import { addToolCommands } from "../../src/cli/commands/tools.ts";
import { keys } from "../../src/plan/stackFile/keys.ts";
import { type Key, type Keys } from "../../src/model/keys/key.ts";

// Generates the reference of the stack keys and the commands, and the keys' editor hints, from their definitions in src/.

/** Replaces the text between `<!-- name -->` and `<!-- end of name -->`. The rest of a page is written by hand. */
function fillBlock(page: string, name: string, text: string): string {
  const parts = page.split(new RegExp(`(?<=<!-- ${name} -->\n)|(?=<!-- end of ${name} -->)`));
  expect(parts.length, `the page needs the comments <!-- ${name} --> and <!-- end of ${name} -->`).toBeGreaterThan(1);
  return `${parts[0]}${text}\n\n${parts.at(-1)}`;
}

/** Wraps at 130 columns, but never before a word that Markdown would read as the start of a list. */
const wrap = (text: string, indent = "") =>
  text.replaceAll(/(.{1,128})(?: (?![-+*] |\d+\. )|$)/g, `$1\n${indent}`).trimEnd();

const sentence = (label: string, text: string) => text && `${label}: ${text}${text.endsWith(".") ? "" : "."}`;

function describeDefault({ required, otherwise, default: value }: Key): string {
  if (required) return "Required.";
  const literal = value === undefined ? "" : `\`${typeof value === "string" ? value : JSON.stringify(value)}\``;
  return sentence("Default", otherwise ?? literal);
}

const describeAllowed = ({ schema }: Key) => sentence("Allowed", (schema && v.getDescription(schema)) ?? "");

/** A key's mode and text, followed by `details`. */
const describeKey = ({ mode, text }: Key, ...details: readonly string[]) =>
  [mode && `Mode ${mode} only.`, text, ...details].filter(Boolean).join(" ");

const describeFully = (key: Key) => describeKey(key, describeAllowed(key), describeDefault(key));

/** The keys' links are relative to docs/reference. Elsewhere they become paths from the project's root. */
const withoutLinks = (text: string) => text.replaceAll(/\[[^\]]+\]\(\.\.\/([^)]+)\)/g, "docs/$1");

/** One list item for each key nested in `parent`, at any depth. */
function listNestedKeys(path: string, parent: Key): string[] {
  return Object.entries(parent.keys ?? {}).flatMap(([name, key]) => {
    const nestedPath = `${path}${parent.isList ? "[]" : ""}.${name}`;
    // A node's resources are described once, with the cluster's.
    const children = key.keys === keys.resources.keys ? [] : listNestedKeys(nestedPath, key);
    return [wrap(`- **\`${nestedPath}\`**: ${describeFully(key)}`, "  "), ...children];
  });
}

function typeOf(schema: v.GenericSchema): string {
  const { pipe, type, options, item } = schema as unknown as {
    readonly pipe?: readonly v.GenericSchema[];
    readonly type: string;
    readonly options?: readonly unknown[];
    readonly item?: v.GenericSchema;
  };
  if (pipe) return typeOf(pipe[0]!);
  if (type === "picklist") return options!.map((option) => JSON.stringify(option)).join(" | ");
  if (type === "array") return `readonly ${options ? `(${typeOf(item!)})` : typeOf(item!)}[]`.replace(/readonly (.* \| .*)\[\]/, "readonly ($1)[]");
  return type;
}

function renderMembers(table: Keys, indent: string): string {
  return Object.entries(table)
    .map(([name, key]) => {
      const inner = key.keys && `{\n${renderMembers(key.keys, `${indent}  `)}${indent}}`;
      const plain = key.type ?? (key.secret ? "string" : (inner ?? typeOf(key.schema!)));
      const type = key.secret || key.placeholder ? `pulumi.Input<${plain.replace("string[]", "pulumi.Input<string>[]")}>` : plain;
      const hint = withoutLinks(describeKey(key, describeAllowed(key), key.required ? "" : describeDefault(key)));
      const optional = key.required && !key.mode ? "" : "?";
      return `${indent}/** ${hint} */\n${indent}readonly ${name}${optional}: ${key.isList ? `readonly ${type}[]` : type};\n`;
    })
    .join("");
}

test("docs/reference/configuration.md", async () => {
  const entries = Object.entries<Key>(keys);
  const index = entries.map(([name]) => `[\`${name}\`](#${name.toLowerCase()})`).join(", ");
  const sections = entries.flatMap(([name, key]) => [
    `### \`${name}\``,
    wrap(describeFully(key)),
    listNestedKeys(name, key).join("\n"),
  ]);
  const text = [wrap(index), ...sections].filter(Boolean).join("\n\n");
  const page = fillBlock(readFileSync("docs/reference/configuration.md", "utf8"), "keys", text);
  await expect(page).toMatchFileSnapshot("../../docs/reference/configuration.md");
});

test("Pulumi.yaml", async () => {
  const described = Object.entries<Key>(keys).map(([name, key]) => {
    const description = withoutLinks(describeKey(key, describeDefault(key)));
    return [name, { description, default: key.isList || Array.isArray(key.default) ? [] : key.keys || key.type ? {} : "" }];
  });
  const [before] = readFileSync("Pulumi.yaml", "utf8").split(/(?<=^config:\n)/m);
  const text = stringify(Object.fromEntries(described), { lineWidth: 0 }).replaceAll(/^(?=.)/gm, "  ");
  await expect(`${before}${text}`).toMatchFileSnapshot("../../Pulumi.yaml");
});

test("components/args.ts", async () => {
  const text = `import type * as pulumi from "@pulumi/pulumi";

/** The keys of a stack file, as arguments of \`PostgresCluster\`. Generated from src/plan/stackFile/keys.ts by \`npm run golden\`. */
export interface ClusterArgs {
${renderMembers(keys, "  ")}}
`;
  await expect(text).toMatchFileSnapshot("../../components/args.ts");
});

/** The commands of a clone. `init` exists only in the installed package, so its section is written by hand. */
function listCommands(): readonly Command[] {
  const program = new Command();
  const cli = createCli(program, () => {});
  const groups = [addDeployCommands, addMaintenanceCommands, addMonitoringCommands, addDataCommands, addCopyCommand, addToolCommands];
  for (const addCommands of groups) addCommands(cli);
  return program.commands;
}

/** What `--help` prints after the options: the exit codes, and any further notes. */
function readHelpFooter(command: Command): string {
  let help = "";
  command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
  return help.slice(command.helpInformation().length);
}

/** The page has a synopsis and the exit codes. `--help` explains each option. */
function renderCommand(command: Command): string {
  const names = command.registeredArguments.map((each) => (each.required ? `<${each.name()}>` : `[${each.name()}]`));
  const options = command.options.filter(({ long }) => long !== "--stack").map(({ long }) => long);
  const accepted = [...names, ...options].map((each) => `\`${each}\``).join(", ");
  const [exitCodes] = readHelpFooter(command).trim().split("\n");
  return [command.description(), accepted && `Takes ${accepted}.`, exitCodes].filter(Boolean).map((each) => wrap(each!)).join("\n\n");
}

test("docs/reference/commands.md", async () => {
  const commands = listCommands();
  // Catches a group of commands that `listCommands` lacks.
  const scripted = Object.values(packageJson.scripts).flatMap((script) => /bootstrap\.mjs (\S+)$/.exec(script)?.[1] ?? []);
  expect(commands.map((command) => command.name()).sort()).toEqual(scripted.sort());
  let page = readFileSync("docs/reference/commands.md", "utf8");
  for (const command of commands) page = fillBlock(page, command.name(), renderCommand(command));
  await expect(page).toMatchFileSnapshot("../../docs/reference/commands.md");
});
