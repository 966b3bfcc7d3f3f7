import { isRecord, parseJson, tryParseJson } from "@trireme/base";

const LEVEL_KEYS = ["level", "severity", "levelname"];
const MESSAGE_KEYS = ["msg", "message", "event"];
/** Each line is shown with the time of its node. */
const TIME_KEYS = ["time", "timestamp", "@timestamp", "ts"];
/** The levels of pino and bunyan are 10 to 60. */
const NUMBERED_LEVELS = ["trace", "debug", "info", "warn", "error", "fatal"];
const MAX_DEPTH = 8;

/** Returns a JSON object as `LEVEL message key=value`, with the line breaks of its strings. Other text is unchanged. */
export function readable(text: string): string {
  const record = text.startsWith("{") ? tryParseJson(text, parseJson) : undefined;
  if (!isRecord(record)) return text;
  const levelKey = LEVEL_KEYS.find((key) => key in record);
  const messageKey = MESSAGE_KEYS.find((key) => key in record);
  const timeKey = TIME_KEYS.find((key) => key in record);
  const others = Object.entries(record).filter(([key]) => ![levelKey, messageKey, timeKey].includes(key));
  const level = levelKey && formatLevel(record[levelKey]);
  const message = messageKey && formatValue(record[messageKey], 0);
  return [level, message, formatFields(others, 0)].filter(Boolean).join(" ") || text;
}

function formatLevel(level: unknown): string {
  const name = typeof level === "number" ? NUMBERED_LEVELS[level / 10 - 1] : undefined;
  return (name ?? formatValue(level, 0)).toUpperCase();
}

function formatFields(fields: readonly (readonly [string, unknown])[], depth: number): string {
  return fields.map(([key, value]) => `${key}=${formatValue(value, depth)}`).join(" ");
}

function formatValue(value: unknown, depth: number): string {
  if (depth > MAX_DEPTH) return "…";
  if (Array.isArray(value)) return `[${value.map((item) => formatValue(item, depth + 1)).join(", ")}]`;
  return isRecord(value) ? `{${formatFields(Object.entries(value), depth + 1)}}` : String(value);
}
