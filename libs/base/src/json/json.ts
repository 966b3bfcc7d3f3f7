/**
 * JSON with exact integers of 64 bits.
 *
 * Invariant: an integer is a bigint if it fits an int64 and is not a safe integer, and otherwise a number. Each value
 * thus has one form, and `===` compares it.
 */
export type Int64 = number | bigint;

const { rawJSON = Number } = JSON as { rawJSON?: (text: string) => unknown };

// Makes every `JSON.stringify` write the digits of a bigint instead of throwing. Browsers without `rawJSON` round.
// The build of the npm libraries drops this statement, since they run in the user's process.
// oxlint-disable-next-line no-extend-native, no-unused-labels
ONLY_IN_PROGRAMS: Object.defineProperty(BigInt.prototype, "toJSON", {
  configurable: true,
  value(this: bigint): unknown {
    return rawJSON(String(this));
  },
});

/** Writes each bigint as a number, whatever `BigInt.prototype.toJSON` is. The npm libraries must use it for objects. */
export function stringifyJson(value: unknown): string {
  return JSON.stringify(value, function (this: Container, key, converted: unknown) {
    const original = this[key];
    return typeof original === "bigint" ? rawJSON(String(original)) : converted;
  });
}

export function isNumeric(value: unknown): value is number | bigint {
  return typeof value === "number" || typeof value === "bigint";
}

/** Returns an integer in the form of the invariant. One outside the range of an int64 is rounded, as in Kubernetes. */
export function toInt64(value: bigint): Int64 {
  const number = Number(value);
  return Number.isSafeInteger(number) || BigInt.asIntN(64, value) !== value ? number : value;
}

/** Returns a number in the form of the invariant, such as a bigint for 1e18. `text` is the literal that was rounded. */
export function exactNumber(value: number, text = ""): Int64 {
  const size = Math.abs(value);
  if (!(size > Number.MAX_SAFE_INTEGER && size <= 2 ** 63)) return value;
  return toInt64(BigInt(/^[-+]?\d+$/.test(text) ? text : String(value)));
}

type Container = Record<string | number, unknown>;

const STRING_OR_LONG_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|(-?\d[\d.eE+-]{15,})/g;

/** Like `JSON.parse`, but does not round integers of 64 bits. */
export function parseJson(text: string): unknown {
  const value: unknown = JSON.parse(text);
  if (!mayHaveLongInteger(text)) return value;
  // A second parse yields the literals as strings. A reviver is recursive, and takes seconds for a large request.
  const quoted = text.replaceAll(STRING_OR_LONG_NUMBER, (token, number?: string) => (number ? `"${token}"` : token));
  const root = { value };
  const left: [Container, Container][] = [[root, { value: JSON.parse(quoted) }]];
  while (left.length > 0) {
    const [values, literals] = left.pop()!;
    for (const key of Array.isArray(values) ? values.keys() : Object.keys(values)) {
      const item = values[key];
      const literal = literals[key];
      if (typeof item === "number" && typeof literal === "string") values[key] = exactNumber(item, literal);
      else if (typeof item === "object" && item !== null) left.push([item as Container, literal as Container]);
    }
  }
  return root.value;
}

/** Returns undefined if `text` is not JSON. */
export function tryParseJson(text: string, parse: (text: string) => unknown = JSON.parse): unknown {
  try {
    return parse(text);
  } catch {
    return undefined;
  }
}

/** The number of digits of 2^53. */
const LONG_DIGITS = 16;

/** Reads only every 16th character and the digits next to it. */
function mayHaveLongInteger(text: string): boolean {
  for (let end = LONG_DIGITS - 1; end < text.length; end += LONG_DIGITS) {
    if (!isDigit(text, end)) continue;
    let start = end;
    while (start > 0 && isDigit(text, start - 1)) start--;
    while (end < text.length && isDigit(text, end)) end++;
    // Digits in a digest or a container ID are followed by a letter or a quote.
    if (end - start >= LONG_DIGITS && /^[\s,\]}]?$/.test(text.charAt(end))) return true;
  }
  return false;
}

function isDigit(text: string, at: number): boolean {
  const code = text.charCodeAt(at);
  return code >= 0x30 && code <= 0x39;
}
