import { ComposeError } from "../error.ts";
import { type Interpolation, interpolate } from "./interpolate.ts";

const ASSIGNMENT = /^\s*(?:export\s+)?([\w.[\]-]+)\s*(?:[=:](.*))?$/;
const QUOTED = /^\s*(["'])((?:\\.|(?!\1)[^\\])*)\1/s;
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", '"': '"', "\\": "\\", $: "$$" };

/** Parses a `.env` file. Values may refer to earlier ones. In the raw format, quotes and `$` have no meaning. */
export function parseEnvFile(file: string, text: string, outer: Interpolation, isRaw = false): Map<string, string> {
  const found = new Map<string, string>();
  const context = { ...outer, lookup: (name: string) => outer.lookup(name) ?? found.get(name) };
  const lines = text.split(/\r?\n/);
  for (let at = 0; at < lines.length; at++) {
    const place = { file, line: at + 1, column: 1, isSecret: true };
    if (/^\s*(?:#|$)/.test(lines[at]!)) continue;
    const [, name, written] = ASSIGNMENT.exec(lines[at]!) ?? [];
    if (name === undefined) throw new ComposeError("variable", place, "invalid line", "write NAME=value");
    if (written === undefined || isRaw) {
      const value = written ?? outer.lookup(name);
      if (value !== undefined) found.set(name, value);
    } else if (/^\s*["']/.test(written)) {
      const [, quote, body] = QUOTED.exec(written) ?? QUOTED.exec([written, ...lines.slice(at + 1)].join("\n")) ?? [];
      if (body === undefined)
        throw new ComposeError("variable", place, `${name}: unterminated quote`, "close the quote");
      at += body.split("\n").length - 1;
      found.set(name, quote === "'" ? body.replaceAll("\\'", "'") : interpolate(unescaped(body), place, context));
    } else found.set(name, interpolate(written.trim().replace(/\s+#.*/, ""), place, context));
  }
  return found;
}

function unescaped(text: string): string {
  return text.replaceAll(/\\(.)/g, (escape, letter: string) => ESCAPES[letter] ?? escape);
}
