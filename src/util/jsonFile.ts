import { readFileSync } from "node:fs";
import { ifFileExists } from "./project.ts";
import { UserError } from "./userError.ts";

/**
 * Parses a JSON file; undefined if it does not exist. A crash or a full disk can truncate a file: that is a UserError with
 * `remedy`. The parser's message is left out, because it quotes the file, which may hold credentials.
 * `ifEmpty`: the result for an empty file, where the file's owner accepts one.
 */
export function readJsonFile<T>(file: string, remedy: string, ifEmpty?: T): T | undefined {
  const text = ifFileExists(() => readFileSync(file, "utf8").trim());
  if (text === undefined) return undefined;
  if (text === "" && ifEmpty !== undefined) return ifEmpty;
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new UserError(`${file} is ${text ? "not valid JSON" : "empty"}.\nWhat to do: ${remedy}`, { cause: error });
  }
}
