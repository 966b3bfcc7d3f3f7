/** Payloads of the runtime API commands that update haproxy's maps and certificates. */

/** Maximum payload of a command. It must fit into one of haproxy's buffers, 16 KiB. */
const MAX_TEXT = 8192;

/** Returns the non-empty lines. */
export function linesOf(text: string): string[] {
  return text.split("\n").filter((line) => line.trim() !== "");
}

/** Returns whether the output of `show map` has exactly these entries. Each of its lines begins with an address. */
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
 * Compares the output of `show ssl crt-list -n`, with lines such as `a.pem:1 a.example`, with the wanted lines. Returns
 * new lines, and the names of removed entries.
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
