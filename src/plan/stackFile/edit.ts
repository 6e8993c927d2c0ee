import { isMap, isScalar, isSeq, parseDocument, type Scalar, stringify, visit, type YAMLMap, type YAMLSeq } from "yaml";
import { projectName, stackConfigPath } from "../../model/clusterSpec.ts";
import { UserError } from "../../util/userError.ts";

/**
 * Sets numbers in the mapping under a stack key, and adds the mapping or its entries if they are missing. The rest of
 * the text, comments included, stays the same byte for byte.
 * @throws UserError if the key or an entry has a value of another kind.
 */
export function editStackConfig(
  stack: string,
  text: string,
  key: string,
  values: Readonly<Record<string, number>>,
): string {
  return Object.entries(values).reduce((edited, [entry, value]) => setEntry(stack, edited, key, entry, value), text);
}

/** Like `editStackConfig`, for a key whose value is a scalar that needs no YAML quoting, such as a date. */
export function editStackValue(stack: string, text: string, key: string, value: string): string {
  const name = `${projectName}:${key}`;
  const config = mappingAt(stack, text, ["config"], name);
  const found: unknown = config.get(name, true);
  if (found === undefined) return insertEntry(text, config, `${name}: ${value}`);
  if (isScalar(found) && found.range) return replaceRange(text, found.range, value);
  throw new UserError(`${stackConfigPath(stack)} was not changed: ${name} is not a single value.`);
}

function setEntry(stack: string, text: string, key: string, entry: string, value: number): string {
  const name = `${projectName}:${key}`;
  const config = mappingAt(stack, text, ["config"], name);
  if (!config.has(name)) return insertEntry(text, config, `${name}: { ${entry}: ${value} }`);
  const mapping = mappingAt(stack, text, ["config", name], name);
  const found: unknown = mapping.get(entry, true);
  if (found === undefined) return insertEntry(text, mapping, `${entry}: ${value}`);
  if (isScalar(found) && found.range) return replaceRange(text, found.range, String(value));
  throw new UserError(`${stackConfigPath(stack)} was not changed: ${entry} of ${name} is not a number.`);
}

function mappingAt(stack: string, text: string, path: readonly (string | number)[], name: string): YAMLMap {
  const document = parseDocument(text);
  const found: unknown = document.errors.length === 0 ? document.getIn(path, true) : undefined;
  if (isMap(found) && found.range) return found;
  throw new UserError(
    `${stackConfigPath(stack)} was not changed: ${path.join(", ")} is not a mapping. Set ${name} manually.`,
  );
}

/** Inserts an entry before a mapping's first one, so that everything after it, comments included, stays in place. */
function insertEntry(text: string, { flow, items, range }: YAMLMap, entry: string): string {
  const [from] = range!;
  if (flow) return replaceRange(text, [from, from + 1], `{ ${entry}${items.length === 0 ? " " : ","}`);
  // In a list item, a dash precedes the first entry.
  const indentation = text.slice(text.lastIndexOf("\n", from - 1) + 1, from).replaceAll(/\S/g, " ");
  return replaceRange(text, [from, from], `${entry}\n${indentation}`);
}

function replaceRange(text: string, [from, to]: readonly number[], replacement: string): string {
  return `${text.slice(0, from)}${replacement}${text.slice(to)}`;
}

/**
 * Appends nodes, and pins each existing node without a `postgres` key to `version`.
 * @throws UserError if `nodes` is not a list of mappings.
 */
export function addNodes(
  stack: string,
  text: string,
  version: number,
  added: readonly Readonly<Record<string, unknown>>[],
): string {
  const all = nodesAt(stack, text).items;
  const edited = all.reduceRight((result: string, _, index) => {
    const node = mappingAt(stack, result, ["config", nodesKey, index], nodesKey);
    return node.has("postgres") ? result : insertEntry(result, node, `postgres: ${version}`);
  }, text);
  const { flow, items } = nodesAt(stack, edited);
  const last = items.at(-1) as YAMLMap;
  const [from, end] = last.range!;
  const entries = added.map((node) => stringify(node, { collectionStyle: "flow", lineWidth: 0 }).trimEnd());
  if (flow) return replaceRange(edited, [end, end], entries.map((entry) => `, ${entry}`).join(""));
  const dash = edited.lastIndexOf("-", from - 1);
  const indentation = edited.slice(edited.lastIndexOf("\n", dash) + 1, dash);
  const to = endOfLine(edited, last);
  return replaceRange(edited, [to, to], entries.map((entry) => `\n${indentation}- ${entry}`).join(""));
}

/** Replaces each YAML alias whose anchor is inside one of the named nodes with its value. */
function inlineAliasesTo(stack: string, text: string, names: readonly string[]): string {
  const removed = (nodesAt(stack, text).items as YAMLMap[]).filter((node) => names.includes(String(node.get("name"))));
  const document = parseDocument(text, { merge: true });
  const edits: [range: readonly number[], replacement: string][] = [];
  visit(document, {
    Alias(_, alias) {
      const value = alias.resolve(document)!;
      const [at] = value.range!;
      if (!removed.some(({ range }) => range![0] <= at && at < range![1])) return;
      edits.push([alias.range!, JSON.stringify(value.toJS(document))]);
    },
  });
  return edits.reduceRight((result, [range, replacement]) => replaceRange(result, range, replacement), text);
}

/** Removes the named nodes. */
export function removeNodes(stack: string, original: string, names: readonly string[]): string {
  const text = inlineAliasesTo(stack, original, names);
  const { items, flow } = nodesAt(stack, text);
  return (items as YAMLMap[]).reduceRight((result, item) => {
    const [from, to] = item.range!;
    if (!names.includes(String(item.get("name")))) return result;
    if (!flow) {
      const dash = result.lastIndexOf("-", from - 1);
      return replaceRange(result, [result.lastIndexOf("\n", dash), endOfLine(result, item)], "");
    }
    const [after = ""] = /^\s*,\s*/.exec(result.slice(to)) ?? [];
    const [before = ""] = (after === "" && /,\s*$/.exec(result.slice(0, from))) || [];
    return replaceRange(result, [from - before.length, to + after.length], "");
  }, text);
}

/** Removes the key `postgres` from every node. */
export function removeNodeVersions(stack: string, text: string): string {
  return (nodesAt(stack, text).items as YAMLMap<Scalar, Scalar>[]).reduceRight((result, { items }) => {
    const index = items.findIndex(({ key }) => key.value === "postgres");
    if (index < 0) return result;
    const [before, pair, after] = [items[index - 1], items[index]!, items[index + 1]];
    const range = after ? [pair.key.range![0], after.key.range![0]] : [before!.value!.range![1], pair.value!.range![1]];
    return replaceRange(result, range, "");
  }, text);
}

/** The offset at which a list item's last line ends. The item's own range extends to whatever comes next. */
function endOfLine(text: string, { range }: YAMLMap): number {
  const [from, to] = range!;
  const end = text.indexOf("\n", from + text.slice(from, to).trimEnd().length);
  return end < 0 ? text.length : end;
}

const nodesKey = `${projectName}:nodes`;

function nodesAt(stack: string, text: string): YAMLSeq {
  const found: unknown = parseDocument(text).getIn(["config", nodesKey], true);
  if (isSeq(found) && found.items.length > 0 && found.items.every((item) => isMap(item) && item.range)) return found;
  throw new UserError(`${stackConfigPath(stack)} was not changed: its nodes are not a list of mappings.`);
}
