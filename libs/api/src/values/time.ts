/** Go's dialect: upper case only, an hour of one or two digits, and a fraction of any length after a point or comma. */
const RFC3339 = /^(\d{4})-(\d\d)-(\d\d)T(\d\d?):(\d\d):(\d\d)(?:[.,](\d+))?(?:Z|([+-])(\d\d):(\d\d))$/;
const DAY_MS = 86_400_000;
/** The years 0000 to 9999. Go cannot parse others. */
const MIN_MS = -62_167_219_200_000;
const MAX_MS = 253_402_300_799_999;

export type TimeType = "time" | "microTime";

const CANONICAL = {
  time: /^\d{4}-\d\d-\d\dT\d\d:\d\d:[0-5]\dZ$/,
  microTime: /^\d{4}-\d\d-\d\dT\d\d:\d\d:[0-5]\d\.\d{6}Z$/,
};

/** Parses an RFC 3339 time to milliseconds since the epoch, as Go does. Returns undefined if it is invalid. */
export function parseTime(text: string): number | undefined {
  const match = RFC3339.exec(text);
  if (match === null) return undefined;
  const part = (index: number): number => Number(match[index] ?? 0);
  const year = part(1);
  const month = part(2);
  const day = part(3);
  if (month < 1 || month > 12 || day < 1 || day > daysIn(year, month)) return undefined;
  if (part(4) > 23 || part(5) > 59 || part(6) > 59 || part(9) > 24 || part(10) > 60) return undefined;
  const milliseconds = Number((match[7] ?? "").slice(0, 3).padEnd(3, "0"));
  const offset = (part(9) * 60 + part(10)) * (match[8] === "-" ? -1 : 1);
  const seconds = (part(4) * 60 + part(5) - offset) * 60 + part(6);
  return daysFromCivil(year, month, day) * DAY_MS + seconds * 1000 + milliseconds;
}

/** Returns a `metav1.Time` or `MicroTime` as Go encodes it, or undefined if Go cannot parse the text or the result. */
export function canonicalTime(type: TimeType, text: string): string | undefined {
  const ms = parseTime(text);
  if (ms === undefined || ms < MIN_MS || ms > MAX_MS) return undefined;
  if (CANONICAL[type].test(text)) return text;
  return type === "microTime" && fractionOf(text).length !== 6 ? undefined : reformat(type, ms, text);
}

/** Takes the fraction from `text`, because milliseconds in a double cannot hold every microsecond. */
function reformat(type: TimeType, ms: number, text: string): string {
  return type === "time" ? formatTime(ms) : `${formatSeconds(ms)}.${fractionOf(text).slice(0, 6).padEnd(6, "0")}Z`;
}

function fractionOf(text: string): string {
  return /[.,](\d+)/.exec(text)?.[1] ?? "";
}

/** Formats a `metav1.Time`: `2026-11-22T10:00:00Z`. Limits it to the years 0000 to 9999. */
export function formatTime(ms: number): string {
  return `${formatSeconds(ms)}Z`;
}

/** Formats a `metav1.MicroTime`: `2026-11-22T10:00:00.000000Z`. */
export function formatMicroTime(ms: number): string {
  const micros = Math.floor((((ms % 1000) + 1000) % 1000) * 1000);
  return `${formatSeconds(ms)}.${String(micros).padStart(6, "0")}Z`;
}

function formatSeconds(time: number): string {
  const ms = Math.min(Math.max(time, MIN_MS), MAX_MS);
  const days = Math.floor(ms / DAY_MS);
  const seconds = Math.floor((ms - days * DAY_MS) / 1000);
  const [year, month, day] = civilFromDays(days);
  const two = (n: number): string => String(n).padStart(2, "0");
  const clock = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60, seconds % 60].map(two).join(":");
  return `${String(year).padStart(4, "0")}-${two(month)}-${two(day)}T${clock}`;
}

function daysIn(year: number, month: number): number {
  if (month === 2) return (year % 4 === 0 && year % 100 !== 0) || year % 400 === 0 ? 29 : 28;
  return [4, 6, 9, 11].includes(month) ? 30 : 31;
}

/** Converts a Gregorian date to days since 1970-01-01. Internally, years start in March so that leap days come last. */
export function daysFromCivil(year: number, month: number, day: number): number {
  const y = month <= 2 ? year - 1 : year;
  const era = Math.floor(y / 400);
  const yearOfEra = y - era * 400;
  const dayOfYear = Math.floor((153 * (month + (month > 2 ? -3 : 9)) + 2) / 5) + day - 1;
  const dayOfEra = yearOfEra * 365 + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100) + dayOfYear;
  return era * 146_097 + dayOfEra - 719_468;
}

/** Returns year, month and day for a number of days since 1970-01-01. */
export function civilFromDays(days: number): [number, number, number] {
  const z = days + 719_468;
  const era = Math.floor(z / 146_097);
  const doe = z - era * 146_097;
  const yoe = Math.floor((doe - Math.floor(doe / 1460) + Math.floor(doe / 36_524) - Math.floor(doe / 146_096)) / 365);
  const doy = doe - (365 * yoe + Math.floor(yoe / 4) - Math.floor(yoe / 100));
  const mp = Math.floor((5 * doy + 2) / 153);
  const month = mp < 10 ? mp + 3 : mp - 9;
  return [yoe + era * 400 + (month <= 2 ? 1 : 0), month, doy - Math.floor((153 * mp + 2) / 5) + 1];
}
