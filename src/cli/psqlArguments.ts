import { UserError } from "../util/userError.ts";

/** psql's command line, rewritten for a psql that runs in a container and cannot open this machine's files. */
export interface PsqlArguments {
  readonly args: readonly string[];
  /** The file of `-f`, which has to reach psql through standard input. */
  readonly script: string | undefined;
  /** The files of `-o` and `-L`. `index` is the position of the file's name in `args`. */
  readonly outputs: readonly { readonly index: number; readonly file: string; readonly appends: boolean }[];
  /** Whether a local psql would read its standard input. If not, that belongs to the caller, such as a shell loop. */
  readonly readsInput: boolean;
}

/** The short forms of psql's long options that take a value, and of those that affect standard input. */
const shortForms = Object.entries({
  command: "c",
  dbname: "d",
  file: "f",
  "field-separator": "F",
  host: "h",
  "log-file": "L",
  output: "o",
  port: "p",
  pset: "P",
  "record-separator": "R",
  "table-attr": "T",
  username: "U",
  set: "v",
  variable: "v",
  list: "l",
  version: "V",
  help: "?",
  "single-step": "s",
  password: "W",
});
const takesValue = /[cdfFhLopPRTUv]/;

/** A `-c` that reads standard input. To PostgreSQL, `from stdout` means the same as `from stdin`. */
const readingCommand = /\bcopy\b.*\bfrom\b.*\bp?stdin\b|\bfrom\s+p?stdout\b|^\\(prompt|password|!|ir?\s|include)/is;

/** These mean the same in the container. */
const devices = ["/dev/null", "/dev/stdout", "/dev/stderr"];

/** Throws a UserError for what cannot work as it does with a local psql. */
export function translatePsqlArguments(given: readonly string[]): PsqlArguments {
  const { args, options } = parseOptions(given);
  const find = (letters: string) => options.filter(({ letter }) => letters.includes(letter));
  const scripts = find("f");
  if (scripts.length > 1) {
    const files = scripts.map(({ value }) => value).join(" ");
    throw new UserError(
      `psql runs in the node's container, and can be given one file only. For several: cat ${files} | …`,
    );
  }
  const [script] = scripts.filter(({ value }) => value !== "-" && value !== "/dev/stdin");
  const needsInput = find("sW").length > 0 || find("c").some(({ value }) => readingCommand.test(value));
  if (script && needsInput) {
    throw new UserError(
      `psql runs in the node's container, and cannot read both ${script.value} and standard input. Use two commands.`,
    );
  }
  const outputs = [...find("o").slice(-1), ...find("L").slice(-1)];
  if (outputs.some(({ letter, value }) => letter === "o" && value.startsWith("|"))) {
    throw new UserError("psql runs in the node's container, so -o cannot start a local command. Use your shell's `|`.");
  }
  return {
    args: scripts[0] ? args.with(scripts[0].index, "-") : args,
    script: script?.value,
    outputs: outputs
      .filter(({ value }) => value !== "" && !devices.includes(value))
      .map(({ index, value, letter }) => ({ index, file: value, appends: letter === "L" })),
    readsInput: !script && (needsInput || scripts.length > 0 || find("clV?").length === 0),
  };
}

interface Option {
  readonly letter: string;
  /** Empty for an option without a value. */
  readonly value: string;
  readonly index: number;
}

/** Reads the options as getopt_long does, and makes each value a word of its own. psql itself reports mistakes. */
function parseOptions(given: readonly string[]): { args: string[]; options: Option[] } {
  const args: string[] = [];
  const options: Option[] = [];
  const rest = [...given];
  while (rest.length > 0 && rest[0] !== "--") {
    const { word, letters, attached } = splitWord(rest.shift()!);
    args.push(word);
    for (const letter of letters) {
      const value = takesValue.test(letter) ? (attached ?? rest.shift()) : "";
      if (value === undefined) continue;
      if (takesValue.test(letter)) args.push(value);
      options.push({ letter, value, index: args.length - 1 });
    }
  }
  return { args: [...args, ...rest], options };
}

/** Splits a word such as `-1qfa.sql` or `--file=a.sql` into its options and their attached value. */
function splitWord(word: string): { word: string; letters: string; attached?: string | undefined } {
  const [, name, attached] = /^--([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
  if (name !== undefined) {
    const letters = shortForms.find(([long]) => long.startsWith(name))?.[1] ?? "";
    return takesValue.test(letters) ? { word: `--${name}`, letters, attached } : { word, letters };
  }
  if (!word.startsWith("-")) return { word, letters: "" };
  const end = word.search(takesValue) + 1 || word.length;
  return { word: word.slice(0, end), letters: word.slice(1, end), attached: word.slice(end) || undefined };
}
