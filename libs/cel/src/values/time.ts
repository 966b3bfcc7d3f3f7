import { Duration, EvaluationError, Timestamp } from "./values.ts";

const TIMESTAMP = /^(\d{4}-\d\d-\d\d)(?:[Tt](\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?([Zz]|[+-]\d\d:\d\d))?$/;

/** Parses an RFC 3339 time, or a date, to nanoseconds since 1970. */
export function parseTimestamp(text: string): bigint | undefined {
  const match = TIMESTAMP.exec(text);
  if (match === null) return undefined;
  const [, date = "", time = "00:00:00", fraction = "", zone = "Z"] = match;
  const ms = Date.parse(`${date}T${time}${zone.toUpperCase()}`);
  // Reject dates such as February 30, which JavaScript rolls over into the next month.
  if (Number.isNaN(ms) || !new Date(Date.parse(date)).toISOString().startsWith(date)) return undefined;
  return BigInt(ms) * 1_000_000n + BigInt(fraction.padEnd(9, "0"));
}

/** Nanoseconds per duration unit. The unit names match Go's. */
const UNITS: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1000n,
  µs: 1000n,
  ms: 1_000_000n,
  s: 1_000_000_000n,
  m: 60_000_000_000n,
  h: 3_600_000_000_000n,
};
const PART = /(\d{1,18})(?:\.(\d{0,9})\d*)?(ns|us|\u00b5s|ms|s|m|h)/y;

/** Parses a duration such as `1h30m` or `-1.5s` to nanoseconds. */
export function parseDuration(text: string): bigint | undefined {
  const start = /^[+-]/.test(text) ? 1 : 0;
  if (text.slice(start) === "0") return 0n;
  if (text.length === start || text.length > 100) return undefined;
  let sum = 0n;
  for (let at = start; at < text.length; at = PART.lastIndex) {
    PART.lastIndex = at;
    const match = PART.exec(text);
    if (match === null) return undefined;
    const [, whole = "", fraction = "", unit = ""] = match;
    sum += BigInt(whole) * UNITS[unit]! + (BigInt(fraction.padEnd(9, "0")) * UNITS[unit]!) / 1_000_000_000n;
  }
  return text.startsWith("-") ? -sum : sum;
}

const MIN_TIME = -62_135_596_800_000_000_000n;
const MAX_TIME = 253_402_300_800_000_000_000n;

export function timestamp(nanos: bigint): Timestamp {
  if (nanos < MIN_TIME || nanos >= MAX_TIME) throw new EvaluationError("timestamp overflow");
  return new Timestamp(nanos);
}

export function duration(nanos: bigint): Duration {
  if (BigInt.asIntN(64, nanos) !== nanos) throw new EvaluationError("duration overflow");
  return new Duration(nanos);
}

/** Formats a time as RFC 3339, with as many decimals as needed. */
export function formatTimestamp({ nanos }: Timestamp): string {
  const seconds = floorDivide(nanos, 1_000_000_000n);
  const fraction = String(nanos - seconds * 1_000_000_000n)
    .padStart(9, "0")
    .replace(/0+$/, "");
  const whole = new Date(Number(seconds) * 1000).toISOString().slice(0, 19);
  return `${whole}${fraction === "" ? "" : `.${fraction}`}Z`;
}

/** Formats a duration in seconds, as CEL does. */
export function formatDuration({ nanos }: Duration): string {
  const size = nanos < 0n ? -nanos : nanos;
  const fraction = String(size % 1_000_000_000n)
    .padStart(9, "0")
    .replace(/0+$/, "");
  return `${nanos < 0n ? "-" : ""}${size / 1_000_000_000n}${fraction === "" ? "" : `.${fraction}`}s`;
}

export function floorDivide(value: bigint, by: bigint): bigint {
  const quotient = value / by;
  return value % by < 0n ? quotient - 1n : quotient;
}

/** Returns a Date whose UTC fields hold the local time in `zone`, an offset such as `+02:00` or an IANA name. */
export function inZone({ nanos }: Timestamp, zone: string): Date {
  const ms = Number(floorDivide(nanos, 1_000_000n));
  const offset = /^([+-])?(\d\d):(\d\d)$/.exec(zone);
  if (offset !== null) {
    const minutes = Number(offset[2]) * 60 + Number(offset[3]);
    return new Date(ms + (offset[1] === "-" ? -minutes : minutes) * 60_000);
  }
  if (zone === "UTC") return new Date(ms);
  try {
    const options = { timeZone: zone, hourCycle: "h23", dateStyle: "short", timeStyle: "medium" } as const;
    // The Swedish locale formats dates as ISO 8601.
    const local = new Intl.DateTimeFormat("sv-SE", options).format(new Date(ms));
    const milliseconds = ((ms % 1000) + 1000) % 1000;
    return new Date(Date.parse(`${local.replace(" ", "T")}Z`) + milliseconds);
  } catch {
    throw new EvaluationError(`unknown time zone ${zone}`);
  }
}
