/** Payloads of the runtime API commands that update haproxy's maps and certificates. */

/** Maximum payload size per command. A command must fit in haproxy's 16 KiB buffer. */
const MAX_TEXT = 8192;

/** Returns the non-empty lines. */
export function linesOf(text: string): string[] {
  return text.split("\n").filter((line) => line.trim() !== "");
}

/** Whether the `show map` output has exactly these entries, ignoring the pointer at the start of each line. */
export function hasEntries(output: string, wanted: readonly string[]): boolean {
  const present = new Set(linesOf(output).map((line) => line.slice(line.indexOf(" ") + 1)));
  return present.size === wanted.length && wanted.every((entry) => present.has(entry));
}

/** Splits lines into payloads that each fit into one command. */
export function partsOf(lines: readonly string[]): string[] {
  const parts: string[] = [];
  for (const line of lines) {
    const last = parts.at(-1);
    if (last === undefined || last.length + line.length > MAX_TEXT) parts.push(line);
    else parts[parts.length - 1] = `${last}\n${line}`;
  }
  return parts;
}

/**
 * Diffs the `show ssl crt-list -n` output (lines such as `a.pem:1 a.example`) against `wanted`. Returns the lines to
 * add and the names of the entries to remove.
 */
export function certificateChanges(
  output: string,
  wanted: readonly string[],
): { readonly added: readonly string[]; readonly removed: readonly string[] } {
  const present = new Map(
    linesOf(output)
      .filter((line) => !line.startsWith("#"))
      .map((line) => [line.replace(/:\d+/, "").trim(), line.split(" ")[0]!]),
  );
  return {
    added: wanted.filter((line) => !present.has(line)),
    removed: [...present].flatMap(([line, entry]) => (wanted.includes(line) ? [] : [entry])),
  };
}
