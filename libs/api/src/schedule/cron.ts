/** CronJob schedule parser, compatible with the robfig/cron standard parser that Kubernetes uses. */

/** A schedule that fires when the local time matches all fields. */
export interface CalendarSchedule {
  readonly type: "calendar";
  readonly minutes: ReadonlySet<number>;
  readonly hours: ReadonlySet<number>;
  readonly daysOfMonth: ReadonlySet<number>;
  /** Matching months, where 1 is January. */
  readonly months: ReadonlySet<number>;
  /** Matching weekdays, where 0 is Sunday. */
  readonly daysOfWeek: ReadonlySet<number>;
  /** Whether it is enough for either day-of-month or day-of-week to match. True if both fields are restricted. */
  readonly eitherDay: boolean;
  /** Whether a local time starts exactly once, even if a change of the clock skips or repeats it. */
  readonly isFixedTime: boolean;
}

/** A schedule that fires at a fixed interval (`@every`). */
export interface IntervalSchedule {
  readonly type: "interval";
  /** Interval in milliseconds. Always a positive multiple of 1000. */
  readonly everyMs: number;
}

export type CronSchedule = CalendarSchedule | IntervalSchedule;

interface Range {
  readonly min: number;
  readonly max: number;
  /** Symbolic names of the values, such as month names. The first name corresponds to `min`. */
  readonly names: readonly string[];
}

const MINUTES: Range = { min: 0, max: 59, names: [] };
const HOURS: Range = { min: 0, max: 23, names: [] };
const DAYS_OF_MONTH: Range = { min: 1, max: 31, names: [] };
const MONTHS: Range = {
  min: 1,
  max: 12,
  names: ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"],
};
const DAYS_OF_WEEK: Range = { min: 0, max: 6, names: ["sun", "mon", "tue", "wed", "thu", "fri", "sat"] };

const DESCRIPTORS: Readonly<Record<string, string>> = {
  "@yearly": "0 0 1 1 *",
  "@annually": "0 0 1 1 *",
  "@monthly": "0 0 1 * *",
  "@weekly": "0 0 * * 0",
  "@daily": "0 0 * * *",
  "@midnight": "0 0 * * *",
  "@hourly": "0 * * * *",
};

/** Maximum length of a schedule. Listing every value of every field takes about 400 characters. */
const MAX_LENGTH = 1000;

/**
 * Parses a schedule. Returns an error message if it is invalid. Time zones in the text are not supported. With the
 * `rules` of Vixie cron, a schedule has fixed times unless its minute or its hour begins with a wildcard.
 */
export function parseCronSchedule(text: string, rules: "kubernetes" | "cron" = "kubernetes"): CronSchedule | string {
  if (text.length > MAX_LENGTH) return `must be no more than ${MAX_LENGTH} characters`;
  if (text.startsWith("@every ")) return parseInterval(text);
  const expression = text.startsWith("@") ? DESCRIPTORS[text] : text;
  if (expression === undefined) return `unrecognized descriptor: ${text}`;
  if (expression === "") return "empty spec string";
  const fields = expression.split(/\s+/).filter((field) => field !== "");
  if (fields.length !== 5) return `expected exactly 5 fields, found ${fields.length}: [${fields.join(" ")}]`;
  const ranges = [MINUTES, HOURS, DAYS_OF_MONTH, MONTHS, DAYS_OF_WEEK];
  const parsed: ParsedField[] = [];
  for (const [index, range] of ranges.entries()) {
    const field = parseField(fields[index]!, range);
    if (typeof field === "string") return field;
    parsed.push(field);
  }
  const [minutes, hours, daysOfMonth, months, daysOfWeek] = parsed as [
    ParsedField,
    ParsedField,
    ParsedField,
    ParsedField,
    ParsedField,
  ];
  return {
    type: "calendar",
    minutes: minutes.values,
    hours: hours.values,
    daysOfMonth: daysOfMonth.values,
    months: months.values,
    daysOfWeek: daysOfWeek.values,
    eitherDay: !daysOfMonth.isAny && !daysOfWeek.isAny,
    isFixedTime: rules === "cron" && !fields.slice(0, 2).some((field) => /^[*?]/.test(field)),
  };
}

/** Rewrites the weekday 7 of cron, which Kubernetes rejects, as 0. Returns any other schedule unchanged. */
export function withSundayAsZero(text: string): string {
  const fields = text.trim().split(/\s+/);
  if (fields.length !== 5 || typeof parseField(fields[4]!, DAYS_OF_WEEK) !== "string") return text;
  const parsed = parseField(fields[4]!, { ...DAYS_OF_WEEK, max: 7 });
  if (typeof parsed === "string") return text;
  const days = new Set([...parsed.values].map((day) => day % 7));
  return fields.with(4, parsed.isAny ? "*" : [...days].join()).join(" ");
}

interface ParsedField {
  readonly values: ReadonlySet<number>;
  /** Whether the field is unrestricted: it contains `*` or `?` without a step. */
  readonly isAny: boolean;
}

function parseField(field: string, range: Range): ParsedField | string {
  const values = new Set<number>();
  let isAny = false;
  for (const part of field.split(",").filter((one) => one !== "")) {
    const parsed = parsePart(part, range);
    if (typeof parsed === "string") return parsed;
    for (let value = parsed.start; value <= parsed.end; value += parsed.step) values.add(value);
    isAny ||= parsed.isAny;
  }
  return { values, isAny };
}

function parsePart(part: string, range: Range): { start: number; end: number; step: number; isAny: boolean } | string {
  const [span = "", stepText, ...moreSlashes] = part.split("/");
  const [low = "", high, ...moreHyphens] = span.split("-");
  if (moreSlashes.length > 0) return `too many slashes: ${part}`;
  const isStar = low === "*" || low === "?";
  if (!isStar && moreHyphens.length > 0) return `too many hyphens: ${part}`;
  const start = isStar ? range.min : parseNumberOrName(low, range);
  if (typeof start === "string") return start;
  let end = isStar ? range.max : high === undefined ? start : parseNumberOrName(high, range);
  if (typeof end === "string") return end;
  const step = stepText === undefined ? 1 : parseNumber(stepText);
  if (typeof step === "string") return step;
  // `5/15` is shorthand for `5-<max>/15`.
  if (stepText !== undefined && high === undefined) end = range.max;
  if (start < range.min) return `beginning of range (${start}) below minimum (${range.min}): ${part}`;
  if (end > range.max) return `end of range (${end}) above maximum (${range.max}): ${part}`;
  if (start > end) return `beginning of range (${start}) beyond end of range (${end}): ${part}`;
  if (step === 0) return `step of range should be a positive number: ${part}`;
  return { start, end, step, isAny: isStar && step === 1 };
}

function parseNumberOrName(text: string, { min, names }: Range): number | string {
  const index = names.indexOf(text.toLowerCase());
  return index === -1 ? parseNumber(text) : min + index;
}

function parseNumber(text: string): number | string {
  if (!/^[+-]?\d{1,9}$/.test(text))
    return `failed to parse int from ${text}: strconv.Atoi: parsing ${JSON.stringify(text)}: invalid syntax`;
  const value = Number(text);
  return value < 0 ? `negative number (${value}) not allowed: ${text}` : value;
}

const UNITS_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  μs: 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
};
// Largest value that a Go time.Duration can hold.
const MAX_DURATION_MS = 2 ** 63 / 1e6;

/** Parses `@every <duration>` with a duration in Go's format. */
function parseInterval(text: string): IntervalSchedule | string {
  const duration = text.slice("@every ".length);
  const problem = `failed to parse duration ${text}: time: invalid duration ${JSON.stringify(duration)}`;
  // The regular expression is unambiguous, which avoids quadratic backtracking.
  // The micro signs are escaped, because one such character doubles the memory that V8 needs for a bundle's source.
  const [, sign, parts] =
    /^([+-]?)((?:(?:\d+(?:\.\d*)?|\.\d+)(?:ns|us|\u00b5s|\u03bcs|ms|s|m|h))+|0)$/.exec(duration) ?? [];
  if (parts === undefined) return problem;
  let ms = 0;
  for (const [, amount, unit] of parts.matchAll(/([\d.]+)([a-z\u00b5\u03bc]+)/g))
    ms += Number(amount) * UNITS_MS[unit!]!;
  if (ms > MAX_DURATION_MS) return problem;
  const seconds = sign === "-" ? 1 : Math.max(1, Math.floor(ms / 1000));
  return { type: "interval", everyMs: seconds * 1000 };
}
