import { MATCHES_TEXT, type Overload, READS_TEXT, define, method, readText } from "../check/functions.ts";
import { DYN, INT, STRING, listOf } from "../check/types.ts";
import { formatDuration, formatTimestamp } from "../values/time.ts";
import { Duration, EvaluationError, Timestamp, TypeValue, Uint, entriesOf, typeNameOf } from "../values/values.ts";
import { formatDouble, patternOf } from "./standard.ts";

type Spend = (cost: number) => void;

/** CEL indexes strings by code point. If a string has no surrogates, UTF-16 indexes can be used directly. */
const hasSurrogates = (text: string): boolean => /[\ud800-\udfff]/.test(text);

function slice(text: string, start: bigint, end: bigint | undefined, spend: Spend): string {
  spend(text.length / 50);
  const characters = hasSurrogates(text) ? Array.from(text) : text;
  const last = end === undefined ? characters.length : Number(end);
  const first = Number(start);
  if (first < 0 || first > characters.length) throw new EvaluationError(`index out of range: ${start}`);
  if (last > characters.length) throw new EvaluationError(`index out of range: ${last}`);
  if (last < first) throw new EvaluationError(`invalid substring range. start: ${start}, end: ${last}`);
  return typeof characters === "string" ? characters.slice(first, last) : characters.slice(first, last).join("");
}

function indexOf(text: string, part: string, start: bigint | undefined, isLast: boolean): bigint {
  const from = start === undefined ? (isLast ? text.length : 0) : Number(start);
  if (from < 0 || from > text.length) throw new EvaluationError(`index out of range: ${start}`);
  const offset = start !== undefined && hasSurrogates(text) ? Array.from(text).slice(0, from).join("").length : from;
  const at = isLast ? text.lastIndexOf(part, offset) : text.indexOf(part, offset);
  return BigInt(at === -1 || !hasSurrogates(text) ? at : Array.from(text.slice(0, at)).length);
}

const ascii = (text: string, pattern: RegExp, change: (letters: string) => string): string =>
  text.replaceAll(pattern, change);

function replace(text: string, from: string, to: string, limit: bigint, spend: Spend): string {
  const parts = from === "" ? ["", ...Array.from(text), ""] : text.split(from);
  const count = limit < 0n ? parts.length - 1 : Math.min(Number(limit), parts.length - 1);
  // Charge for the output size, which may be much larger than the input.
  spend(readText(text.length + count * to.length));
  return (
    parts.slice(0, count + 1).join(to) +
    parts
      .slice(count + 1)
      .map((part) => from + part)
      .join("")
  );
}

function split(text: string, separator: string, limit: bigint, spend: Spend): string[] {
  if (limit === 0n) return [];
  const parts = separator === "" ? Array.from(text) : text.split(separator);
  spend(parts.length);
  const count = Number(limit);
  return count < 0 || parts.length <= count
    ? parts
    : [...parts.slice(0, count - 1), parts.slice(count - 1).join(separator)];
}

function join(list: readonly unknown[], separator: string, spend: Spend): string {
  const length = list.reduce((sum: number, item) => {
    if (typeof item !== "string") throw new EvaluationError("no such overload");
    return sum + item.length + separator.length;
  }, 0);
  spend(list.length * 0.1 + readText(length));
  return list.join(separator);
}

/** Removes Unicode white space. JavaScript's `trim` keeps U+0085 and removes U+FEFF. */
function trim(text: string, spend: Spend): string {
  let start = 0;
  let end = text.length;
  while (start < end && /\p{White_Space}/u.test(text[start]!)) start++;
  while (start < end && /\p{White_Space}/u.test(text[end - 1]!)) end--;
  spend(Math.floor((text.length - (end - start)) / 4));
  return text.slice(start, end);
}

function quote(text: string, spend: Spend): string {
  // oxlint-disable-next-line no-control-regex
  const escaped = text.replaceAll(/[\x07-\r"\\]/g, (one) => {
    spend(1);
    // The letters of U+0007 to U+000D.
    return `\\${"abtnvfr"[one.charCodeAt(0) - 7] ?? one}`;
  });
  return `"${escaped}"`;
}

const REPLACES = {
  cost: ([text = 0]: readonly number[]) => readText(text * 2),
  size: ([text = 0, from = 0, to = 0]: readonly number[]) =>
    to <= from ? text : text + Math.ceil(text / Math.max(from, 1) + 1) * to,
};
const SPLITS = { cost: REPLACES.cost, size: ([text = 0]: readonly number[]) => text };
const JOINS = { size: ([list = 0, separator = 0]: readonly number[]) => list * (separator + 1) };

/** Formats a value for `%s`. */
function display(value: unknown, spend: Spend): string {
  spend(1);
  if (typeof value === "string") return value;
  if (typeof value === "number") return formatDouble(value);
  if (value instanceof Uint) return String(value.value);
  if (value instanceof Timestamp) return formatTimestamp(value);
  if (value instanceof Duration) return formatDuration(value);
  if (value instanceof TypeValue) return value.name;
  if (value instanceof Uint8Array) return new TextDecoder().decode(value);
  if (Array.isArray(value)) return `[${value.map((item) => display(item, spend)).join(", ")}]`;
  if (value !== null && typeNameOf(value) === "map") {
    const entries = entriesOf(value).map(([key, item]) => `${display(key, spend)}: ${display(item, spend)}`);
    return `{${entries.toSorted().join(", ")}}`;
  }
  return String(value);
}

/** Rounds a tie to the even digit, as Go does. JavaScript rounds it away from zero. */
function toFixed(real: number, precision: number): string {
  if (Math.abs(real * 2 ** (precision + 1)) % 2 !== 1) return real.toFixed(precision);
  const truncated = real.toFixed(precision + 1).replace(/\.?5$/, "");
  return /[02468]$/.test(truncated) ? truncated : real.toFixed(precision);
}

/** Formats a number for verbs other than `%s`. */
function formatNumber(verb: string, precision: number, value: unknown): string {
  const whole = value instanceof Uint ? value.value : value;
  const fail = (): never => {
    throw new EvaluationError(`error during formatting: %${verb} does not support ${typeNameOf(value)}`);
  };
  if (verb === "f" || verb === "e") {
    const real = typeof whole === "number" || typeof whole === "bigint" ? Number(whole) : fail();
    if (verb === "f" || !Number.isFinite(real)) return toFixed(real, precision);
    const [digits, exponent = ""] = real.toExponential(precision).split("e");
    // Use cel-go's scientific notation, e.g. 3.14×10⁰⁰.
    const power = exponent.replace("+", "").replace(/^(-?)(\d)$/, "$10$2");
    return `${digits}×10${Array.from(power, (digit) => (digit === "-" ? "⁻" : "⁰¹²³⁴⁵⁶⁷⁸⁹"[Number(digit)])).join("")}`;
  }
  if (verb === "d") return typeof whole === "bigint" ? String(whole) : fail();
  if (typeof whole !== "bigint") return fail();
  const digits = whole.toString({ b: 2, o: 8, x: 16, X: 16 }[verb]);
  return verb === "X" ? digits.toUpperCase() : digits;
}

function formatClause(verb: string, precision: number, value: unknown, spend: Spend): string {
  if (verb === "s") return display(value, spend);
  if (verb === "b" && typeof value === "boolean") return value ? "1" : "0";
  if (verb.toLowerCase() !== "x" || !(typeof value === "string" || value instanceof Uint8Array)) {
    return formatNumber(verb, precision, value);
  }
  const bytes = typeof value === "string" ? new TextEncoder().encode(value) : value;
  spend(bytes.length * 3);
  const digits = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return verb === "X" ? digits.toUpperCase() : digits;
}

function format(template: string, args: readonly unknown[], spend: Spend): string {
  let next = 0;
  const result = template.replaceAll(/%(?:\.(\d{1,2}))?(.?)/gs, (_, precision: string | undefined, verb: string) => {
    if (verb === "%") return "%";
    if (!/^[sdfebxXo]$/.test(verb))
      throw new EvaluationError(`could not parse formatting clause: unrecognized formatting clause "${verb}"`);
    if (next >= args.length) throw new EvaluationError(`index ${next} out of range`);
    const value = args[next++];
    const text = formatClause(verb, Number(precision ?? 6), value, spend);
    spend(readText(text.length));
    return text;
  });
  return result;
}

function findAll(text: string, source: string, limit: number, spend: Spend): string[] {
  const pattern = patternOf(source, spend);
  // Extracting matches is several times slower than testing for a match.
  spend(pattern.costOf(text) * 10);
  const matches: string[] = [];
  if (limit === 0) return matches;
  for (const match of pattern.matches(text)) {
    spend(20);
    if (matches.push(match) === limit) break;
  }
  return matches;
}

/** The string extension library (version 2), and Kubernetes' regex library. */
export const STRINGS: readonly Overload[] = [
  method("charAt", [STRING, INT], STRING, ([text, at]: [string, bigint], spend) => {
    const [character = ""] = slice(text, at, undefined, spend);
    return character;
  }),
  method(
    "substring",
    [STRING, INT],
    STRING,
    ([text, start], spend) => slice(text, start, undefined, spend),
    READS_TEXT,
  ),
  method(
    "substring",
    [STRING, INT, INT],
    STRING,
    ([text, start, end], spend) => slice(text, start, end, spend),
    READS_TEXT,
  ),
  ...(["indexOf", "lastIndexOf"] as const).flatMap((name) => {
    const run: Overload["run"] = ([text, part, start]) => indexOf(text, part, start, name === "lastIndexOf");
    return [
      method(name, [STRING, STRING], INT, run, { cost: READS_TEXT.cost! }),
      method(name, [STRING, STRING, INT], INT, run, { cost: READS_TEXT.cost! }),
    ];
  }),
  method(
    "lowerAscii",
    [STRING],
    STRING,
    ([text]) => ascii(text, /[A-Z]+/g, (letters) => letters.toLowerCase()),
    READS_TEXT,
  ),
  method(
    "upperAscii",
    [STRING],
    STRING,
    ([text]) => ascii(text, /[a-z]+/g, (letters) => letters.toUpperCase()),
    READS_TEXT,
  ),
  method("trim", [STRING], STRING, ([text], spend) => trim(text, spend), READS_TEXT),
  method(
    "replace",
    [STRING, STRING, STRING],
    STRING,
    ([text, from, to], spend) => replace(text, from, to, -1n, spend),
    REPLACES,
  ),
  method(
    "replace",
    [STRING, STRING, STRING, INT],
    STRING,
    ([text, from, to, limit], spend) => replace(text, from, to, limit, spend),
    REPLACES,
  ),
  method("split", [STRING, STRING], listOf(STRING), ([text, by], spend) => split(text, by, -1n, spend), SPLITS),
  method(
    "split",
    [STRING, STRING, INT],
    listOf(STRING),
    ([text, by, limit], spend) => split(text, by, limit, spend),
    SPLITS,
  ),
  method("join", [listOf(STRING)], STRING, ([list], spend) => join(list, "", spend), JOINS),
  method("join", [listOf(STRING), STRING], STRING, ([list, by], spend) => join(list, by, spend), JOINS),
  method("format", [STRING, listOf(DYN)], STRING, ([text, args], spend) => format(text, args, spend), {
    cost: READS_TEXT.cost!,
  }),
  define("strings.quote", [STRING], STRING, ([text], spend) => quote(text, spend), {
    cost: READS_TEXT.cost!,
    size: ([size = 0]) => size * 2 + 2,
  }),
  method(
    "find",
    [STRING, STRING],
    STRING,
    ([text, source], spend) => findAll(text, source, 1, spend)[0] ?? "",
    MATCHES_TEXT,
  ),
  method(
    "findAll",
    [STRING, STRING],
    listOf(STRING),
    ([text, source], spend) => findAll(text, source, -1, spend),
    MATCHES_TEXT,
  ),
  method(
    "findAll",
    [STRING, STRING, INT],
    listOf(STRING),
    ([text, source, limit], spend) => findAll(text, source, Number(limit), spend),
    MATCHES_TEXT,
  ),
];
