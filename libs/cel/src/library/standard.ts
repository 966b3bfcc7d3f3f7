import { MATCHES_TEXT, type Overload, READS_TEXT, define, delayed, method, readText } from "../check/functions.ts";
import {
  BOOL,
  BYTES,
  DOUBLE,
  DURATION,
  INT,
  STRING,
  TIMESTAMP,
  TYPE,
  UINT,
  UNKNOWN,
  listOf,
  mapOf,
  optionalOf,
  parameter,
} from "../check/types.ts";
import { type Pattern, compilePattern } from "../pattern.ts";
import {
  formatDuration,
  formatTimestamp,
  inZone,
  parseDuration,
  parseTimestamp,
  duration,
  timestamp,
} from "../values/time.ts";
import {
  Duration,
  EvaluationError,
  Optional,
  Timestamp,
  TypeValue,
  Uint,
  type Value,
  sizeOf,
  typeNameOf,
} from "../values/values.ts";
import { int, uint } from "./operators.ts";

const A = parameter("A");
const B = parameter("B");

/** Compiles a pattern. Throws an {@link EvaluationError} if it is invalid. */
export function patternOf(source: string, spend: (cost: number) => void): Pattern {
  // Always charge for compilation, which is slower than matching on a cache miss.
  spend(source.length);
  const pattern = compilePattern(source);
  if (typeof pattern === "string") throw new EvaluationError(pattern);
  return pattern;
}

/** Returns the number of Unicode code points in a string. */
function characters(text: string, spend: (cost: number) => void): bigint {
  spend(text.length / 50);
  let count = text.length;
  for (let at = 0; at < text.length; at++) if ((text.charCodeAt(at) & 0xfc00) === 0xdc00) count--;
  return BigInt(count);
}

/** Overloads for `size(x)` and `x.size()`. */
const SIZES: readonly Overload[] = [STRING, BYTES, listOf(A), mapOf(A, B)].flatMap((type) => {
  const run: Overload["run"] = ([value], spend, [size]) =>
    typeof value === "string" ? characters(value, spend) : BigInt(size!);
  const costs = { cost: () => 1 };
  return [define("size", [type], INT, run, costs), method("size", [type], INT, run, costs)];
});

const CONTAINS = { cost: ([text = 0, part = 0]: readonly number[]) => readText(text) * readText(part) };
const READS_PART = { cost: ([, part = 0]: readonly number[]) => readText(part) };

const matches: Overload["run"] = ([text, source]: [string, string], spend) => {
  const pattern = patternOf(source, spend);
  spend(pattern.costOf(text) * 2);
  return pattern.test(text);
};

const TEXTS: readonly Overload[] = [
  method("contains", [STRING, STRING], BOOL, ([text, part]: string[]) => text!.includes(part!), CONTAINS),
  method("startsWith", [STRING, STRING], BOOL, ([text, part]: string[]) => text!.startsWith(part!), READS_PART),
  method("endsWith", [STRING, STRING], BOOL, ([text, part]: string[]) => text!.endsWith(part!), READS_PART),
  method("matches", [STRING, STRING], BOOL, matches, MATCHES_TEXT),
  define("matches", [STRING, STRING], BOOL, matches, MATCHES_TEXT),
];

function parsed<T>(value: T | undefined, type: string, text: string): T {
  if (value !== undefined) return value;
  throw new EvaluationError(`type conversion error from 'string' to '${type}': ${JSON.stringify(text.slice(0, 100))}`);
}

function realToInt(value: number): bigint {
  if (!Number.isFinite(value) || value <= -(2 ** 63)) throw new EvaluationError("integer overflow");
  return BigInt(Math.trunc(value));
}

/** Maximum length of a numeric string, since parsing takes quadratic time. */
const MAX_DIGITS = 100;
const wholeOf = (text: string): bigint | undefined =>
  text.length <= MAX_DIGITS && /^[+-]?\d+$/.test(text) ? BigInt(text.replace(/^\+/, "")) : undefined;
const realOf = (text: string): number | undefined =>
  text.length <= MAX_DIGITS && /^[+-]?(?:(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf|infinity|nan)$/i.test(text)
    ? Number(text.replace(/inf.*/i, "Infinity"))
    : undefined;

/** Formats a double like Go. */
export function formatDouble(value: number): string {
  if (Number.isFinite(value)) return String(value).replace(/e([+-])(\d)$/, "e$10$2");
  return Number.isNaN(value) ? "NaN" : value > 0 ? "+Inf" : "-Inf";
}

const decoded = (bytes: Uint8Array): string => {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    throw new EvaluationError("invalid UTF-8 in bytes, cannot convert to string");
  }
};

const CONVERSIONS: readonly Overload[] = [
  define("int", [INT], INT, ([value]) => value),
  define("int", [UINT], INT, ([{ value }]: [Uint]) => int(value)),
  define("int", [DOUBLE], INT, ([value]: [number]) => int(realToInt(value))),
  define("int", [STRING], INT, ([text]: [string]) => int(parsed(wholeOf(text), "int", text))),
  define("int", [TIMESTAMP], INT, ([{ nanos }]: [Timestamp]) => nanos / 1_000_000_000n),
  define("int", [DURATION], INT, ([{ nanos }]: [Duration]) => nanos),
  define("uint", [UINT], UINT, ([value]) => value),
  define("uint", [INT], UINT, ([value]: [bigint]) => uint(value)),
  define("uint", [DOUBLE], UINT, ([value]: [number]) => uint(realToInt(value))),
  define("uint", [STRING], UINT, ([text]: [string]) => uint(parsed(wholeOf(text), "uint", text))),
  define("double", [DOUBLE], DOUBLE, ([value]) => value),
  define("double", [INT], DOUBLE, ([value]: [bigint]) => Number(value)),
  define("double", [UINT], DOUBLE, ([{ value }]: [Uint]) => Number(value)),
  define("double", [STRING], DOUBLE, ([text]: [string]) => parsed(realOf(text), "double", text)),
  define("bool", [BOOL], BOOL, ([value]) => value),
  define("bool", [STRING], BOOL, ([text]: [string]) => {
    if (/^(?:1|t|T|true|TRUE|True)$/.test(text)) return true;
    return parsed(/^(?:0|f|F|false|FALSE|False)$/.test(text) ? false : undefined, "bool", text);
  }),
  define("string", [STRING], STRING, ([value]) => value, { size: ([size = 0]) => size }),
  define("string", [BOOL], STRING, ([value]) => String(value)),
  define("string", [INT], STRING, ([value]) => String(value)),
  define("string", [UINT], STRING, ([{ value }]: [Uint]) => String(value)),
  define("string", [DOUBLE], STRING, ([value]: [number]) => formatDouble(value)),
  define("string", [BYTES], STRING, ([value]: [Uint8Array]) => decoded(value), READS_TEXT),
  define("string", [TIMESTAMP], STRING, ([value]: [Timestamp]) => formatTimestamp(value)),
  define("string", [DURATION], STRING, ([value]: [Duration]) => formatDuration(value)),
  define("bytes", [BYTES], BYTES, ([value]) => value),
  define("bytes", [STRING], BYTES, ([text]: [string]) => new TextEncoder().encode(text), {
    cost: READS_TEXT.cost!,
    size: ([size = 0]) => size * 4,
  }),
  define("timestamp", [TIMESTAMP], TIMESTAMP, ([value]) => value),
  define("timestamp", [INT], TIMESTAMP, ([seconds]: [bigint]) => timestamp(seconds * 1_000_000_000n)),
  define("timestamp", [STRING], TIMESTAMP, ([text]: [string]) =>
    timestamp(parsed(parseTimestamp(text), "timestamp", text)),
  ),
  define("duration", [DURATION], DURATION, ([value]) => value),
  define("duration", [INT], DURATION, ([nanos]: [bigint]) => duration(nanos)),
  define("duration", [STRING], DURATION, ([text]: [string]) => duration(parsed(parseDuration(text), "duration", text))),
  define("type", [A], TYPE, ([value]) => new TypeValue(typeNameOf(value))),
];

const dayOfYear = (date: Date): number =>
  Math.floor((date.getTime() - Date.UTC(date.getUTCFullYear(), 0)) / 86_400_000);

const DATE_PARTS: Readonly<Record<string, (date: Date) => number>> = {
  getFullYear: (date) => date.getUTCFullYear(),
  getMonth: (date) => date.getUTCMonth(),
  getDate: (date) => date.getUTCDate(),
  getDayOfMonth: (date) => date.getUTCDate() - 1,
  getDayOfWeek: (date) => date.getUTCDay(),
  getDayOfYear: dayOfYear,
  getHours: (date) => date.getUTCHours(),
  getMinutes: (date) => date.getUTCMinutes(),
  getSeconds: (date) => date.getUTCSeconds(),
  getMilliseconds: (date) => date.getUTCMilliseconds(),
};

const DURATION_PARTS: Readonly<Record<string, (nanos: bigint) => bigint>> = {
  getHours: (nanos) => nanos / 3_600_000_000_000n,
  getMinutes: (nanos) => nanos / 60_000_000_000n,
  getSeconds: (nanos) => nanos / 1_000_000_000n,
  getMilliseconds: (nanos) => nanos / 1_000_000n,
};

const TIMES: readonly Overload[] = [
  ...Object.entries(DATE_PARTS).map(([name, part]) =>
    method(name, [TIMESTAMP], INT, ([time]: [Timestamp]) => BigInt(part(inZone(time, "UTC")))),
  ),
  // Charge extra because time zone lookups are slow.
  ...delayed(
    1000,
    Object.entries(DATE_PARTS).map(([name, part]) =>
      method(name, [TIMESTAMP, STRING], INT, ([time, zone]: [Timestamp, string]) => BigInt(part(inZone(time, zone)))),
    ),
  ),
  ...Object.entries(DURATION_PARTS).map(([name, part]) =>
    method(name, [DURATION], INT, ([{ nanos }]: [Duration]) => part(nanos)),
  ),
];

const isZero = (value: unknown): boolean =>
  value === null ||
  value === false ||
  value === "" ||
  value === 0 ||
  value === 0n ||
  (value instanceof Uint && value.value === 0n) ||
  (value instanceof Duration && value.nanos === 0n) ||
  // Go's zero time.
  (value instanceof Timestamp && formatTimestamp(value) === "0001-01-01T00:00:00Z") ||
  (typeof value === "object" && sizeOf(value) === 0);

const absent = (): never => {
  throw new EvaluationError("optional.none() dereference");
};

const OPTIONALS: readonly Overload[] = [
  define("optional.none", [], optionalOf(UNKNOWN), () => Optional.none, { size: () => 1 }),
  define("optional.of", [A], optionalOf(A), ([value]) => new Optional(value)),
  define("optional.ofNonZeroValue", [A], optionalOf(A), ([value]) =>
    isZero(value) ? Optional.none : new Optional(value),
  ),
  method("hasValue", [optionalOf(A)], BOOL, ([{ value }]: [Optional]) => value !== undefined),
  method("value", [optionalOf(A)], A, ([{ value }]: [Optional]): Value => value ?? (value === null ? null : absent())),
  // The evaluator calls these two only for an empty receiver.
  method("or", [optionalOf(A), optionalOf(A)], optionalOf(A), ([, other]) => other),
  method("orValue", [optionalOf(A), A], A, ([, other]) => other),
];

/** The CEL standard library and the optional types extension. */
export const STANDARD: readonly Overload[] = [...SIZES, ...TEXTS, ...delayed(3, CONVERSIONS), ...TIMES, ...OPTIONALS];
