/** A compile error. `at` is its offset in the expression source. */
export class SourceError extends Error {
  readonly at: number;

  constructor(message: string, at: number) {
    super(message);
    this.at = at;
  }
}

/** Maximum length of a source line quoted in an error message. */
const MAX_LINE = 500;

/** Formats an error with its position and source line, in the cel-go format that Kubernetes uses. */
export function describeSourceError(source: string, { message, at }: SourceError): string {
  const start = source.lastIndexOf("\n", at - 1) + 1;
  const end = source.indexOf("\n", at);
  const line = source.slice(start, end === -1 ? undefined : end).replaceAll("\t", " ");
  const lineNumber = source.slice(0, start).split("\n").length;
  const column = Array.from(source.slice(start, at)).length;
  const head = `ERROR: <input>:${lineNumber}:${column + 1}: ${message}`;
  return line.length > MAX_LINE ? head : `${head}\n | ${line}\n | ${".".repeat(column)}^`;
}
