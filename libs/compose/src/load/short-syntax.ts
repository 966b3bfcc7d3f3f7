/** Expansions of the short syntaxes into the long ones. Each function returns a long form unchanged. */
import type { Value } from "../value.ts";

export type Expand = (value: Value) => Value;

export const asList: Expand = (value) => (value.type === "scalar" ? value.with([value]) : value);

/** Expands `text` to `{ key: text }`. */
export function asField(key: string): Expand {
  return (value) => (value.type === "scalar" ? value.withFields({ [key]: value }) : value);
}

function scalarsOf(list: Value): readonly Value[] {
  const other = list.items.find(({ type }) => type !== "scalar");
  return (
    other?.fail("must be text", 'remove the dashes to write a mapping, or quote text that contains ": "') ?? list.items
  );
}

/** Expands `[a, b]` to `{ a: {}, b: {} }`. */
export const asNames: Expand = (value) =>
  value.type === "list" ? value.with(new Map(scalarsOf(value).map((item) => [item.text, item.withFields({})]))) : value;

/** Expands `[A=b, C]` to `{ A: b, C: null }`. */
export const asPairs: Expand = (value) => {
  if (value.type !== "list") return value;
  const pairs = scalarsOf(value).map((item): [string, Value] => {
    const [name = "", ...rest] = item.text.split("=");
    return [name, item.with(rest.length === 0 ? null : rest.join("="))];
  });
  return value.with(new Map(pairs.filter(([name]) => name !== "")));
};

/** Expands `{ host: address }` to `[host=address]`. */
export const asHosts: Expand = (value) => {
  if (value.type !== "mapping") return value;
  return value.with(
    [...value.fields].flatMap(([host, all]) => asList(all).items.map((ip) => ip.with(`${host}=${ip.text}`))),
  );
};

export const asTest: Expand = (value) =>
  value.type === "scalar" ? value.with([value.with("CMD-SHELL"), value]) : value;

const WORD_PART = /(\\.)|'([^']*)'|"((?:\\.|[^"\\])*)"|(\s+)|(\$\([^)]*\)|`[^`]*`|.)/gs;

const unescaped = (text: string): string =>
  text.replaceAll(/\\(.)/gs, (_, one: string) => ({ n: "\n", t: "\t" })[one] ?? one);

/**
 * Splits a command into words. As in compose, a backslash escapes any character outside single quotes, and an unquoted
 * shell operator ends the command. `dropped` is the text from that operator on.
 */
export function splitWords(value: Value): { words: string[]; dropped: string } {
  if (value.type === "list") return { words: value.items.map(({ text }) => text), dropped: "" };
  const words: string[] = [];
  let word: string | undefined;
  let dropped = "";
  for (const match of value.text.matchAll(WORD_PART)) {
    const [, escaped, single, double, space, plain = ""] = match;
    if (/^["'\\]/.test(plain)) value.fail("unterminated quote or escape", "close it, or write the command as a list");
    if (/^[;&|<>]/.test(plain)) {
      if (plain === ">" && /^\d/.test(word ?? "")) word = undefined;
      dropped = value.text.slice(match.index);
      break;
    }
    if (space === undefined) word = (word ?? "") + (single ?? unescaped(escaped ?? double ?? plain));
    else if (word !== undefined) {
      words.push(word);
      word = undefined;
    }
  }
  return { words: word === undefined ? words : [...words, word], dropped };
}

/** Maximum number of ports in one Service. The limit comes from EndpointSlices. */
export const MAX_PORTS = 100;

/** Returns the ports of `80` or `8000-8010`. It omits those after the first that exceeds {@link MAX_PORTS}. */
export function portRange(value: Value, min = 1): number[] {
  const { first, length } = parseRange(value, min);
  return Array.from({ length: Math.min(length, MAX_PORTS + 1) }, (_, index) => first + index);
}

function parseRange(value: Value, min = 1): { readonly first: number; readonly length: number } {
  const [, from, to = from] = /^(\d+)(?:-(\d+))?$/.exec(value.text) ?? [];
  const first = Number(from);
  const last = Number(to);
  if (!(first >= min && first <= last && last <= 65_535)) value.invalid("a port from 1 to 65535, or a range of them");
  return { first, length: last - first + 1 };
}

const PORT = /^(?:(?:\[?([\da-fA-F:.]*?)\]?:)?([\d-]*):)?([\d-]+)(?:\/(\w+))?$/;

/** Expands `[address:][published:]target[/protocol]`, with one item for each port of a range. */
export const asPorts: Expand = (value) => (value.type === "list" ? value.with(value.items.flatMap(portsOf)) : value);

function portsOf(item: Value): Value[] {
  if (item.type !== "scalar") return [item];
  const [, address, published, target = "", protocol] =
    PORT.exec(item.text) ?? item.invalid('[ADDRESS:][PUBLISHED:]TARGET[/PROTOCOL], for example "8080:80"');
  const { length } = parseRange(item.with(target));
  const outside = published && length > 1 ? parseRange(item.with(published)) : undefined;
  if (outside !== undefined && outside.length !== length) item.invalid("port ranges of equal length");
  return portRange(item.with(target)).map((port, index) =>
    item.withFields({
      host_ip: address || undefined,
      published: outside === undefined ? published || undefined : String(outside.first + index),
      target: String(port),
      protocol: protocol?.toLowerCase(),
    }),
  );
}

/** Expands `[source:]target[:options]`. */
export const asMount: Expand = (value) => {
  if (value.type !== "scalar") return value;
  const parts = value.text.split(":");
  if (parts.length > 3 || parts.includes("")) value.invalid("[SOURCE:]TARGET[:ro], and set the variables in it");
  const [source = "", target, flags = ""] = parts;
  if (target === undefined) return value.withFields({ type: "volume", target: source });
  const options = flags.split(",");
  const propagation = options.find((one) => /^r?(?:shared|slave|private)$/.test(one));
  return value.withFields({
    type: /^[./~]/.test(source) ? "bind" : "volume",
    source,
    target,
    read_only: options.includes("ro") ? "true" : undefined,
    volume: options.includes("nocopy") ? value.withFields({ nocopy: "true" }) : undefined,
    bind: propagation && value.withFields({ propagation }),
  });
};
