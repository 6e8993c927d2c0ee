/**
 * Escapes the characters on which a terminal would act, except for line breaks and tabs. Messages quote names and
 * statements from databases, hosts and pull requests. The escapes are JSON's, so a JSON text keeps its value.
 */
export const printable = (text: string): string =>
  text.replaceAll(
    /(?![\n\t]|\r\n)[\p{Cc}\p{Bidi_Control}]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

export function writeStdout(text: string): void {
  process.stdout.write(printable(text));
}

export function writeStderr(text: string): void {
  process.stderr.write(printable(text));
}
