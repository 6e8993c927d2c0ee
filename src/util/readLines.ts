import type { Readable } from "node:stream";

/** Yields a stream's lines. Only a newline ends one: Node's `readline` also splits at a carriage return and at U+2028. */
export async function* readLines(stream: Readable): AsyncGenerator<string> {
  let unfinished = "";
  for await (const text of stream.setEncoding("utf8")) {
    const [first, ...more] = (text as string).split("\n");
    const lines = [unfinished + first, ...more];
    unfinished = lines.pop()!;
    yield* lines;
  }
  if (unfinished) yield unfinished;
}
