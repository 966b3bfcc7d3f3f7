const MAX_NAMES = 3;

/** Returns one line of at most `max` characters, without control characters or those that reorder text. */
export function bounded(text: string, max: number): string {
  const line = text.replaceAll(/[\p{C}\s]+/gu, " ").trim();
  return line.length > max ? `${line.slice(0, max - 3).toWellFormed()}...` : line;
}

/** Quotes the first line of a text that a tenant or another program has written. */
export function quoted(text = ""): string {
  return `"${bounded(text.trim().split("\n", 1)[0]!, 200).replaceAll('"', "'")}"`;
}

export function listed(items: readonly string[]): string {
  const shown = items.length > MAX_NAMES ? [...items.slice(0, MAX_NAMES), `${items.length - MAX_NAMES} more`] : items;
  return [shown.slice(0, -1).join(", "), shown.at(-1)].filter(Boolean).join(" and ");
}
