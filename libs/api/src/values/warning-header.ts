/** Returns the texts of `Warning` headers (RFC 7234, 5.5) that are joined with commas. */
export function parseWarnings(headers: string): string[] {
  return [...headers.matchAll(/299 \S+ "((?:[^"\\]|\\.)*)"/g)].map(([, text = ""]) => text.replaceAll(/\\(.)/g, "$1"));
}

/** Returns the `Warning` header for a text. */
export const formatWarning = (text: string): string =>
  `299 - "${text.replaceAll(/[\\"]/g, "\\$&").replaceAll(/[^\x20-\x7e]/g, "?")}"`;
