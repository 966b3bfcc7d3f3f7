import { errorFrom } from "@trireme/base";
import { pino } from "pino";
import { createLineWriter } from "./line-writer.ts";

/** Structured fields of a log line. Use the common names: node, pod, key, term, index, revision, err. */
export type LogKeys = Readonly<Record<string, unknown>>;

/** A component's logger. `info` is for state changes that an operator acts on, `debug` for everything else. */
export interface Logger {
  debug(message: string, keys?: LogKeys): void;
  info(message: string, keys?: LogKeys): void;
  warn(message: string, keys?: LogKeys): void;
  error(message: string, keys?: LogKeys): void;
  /** Returns a logger that adds `keys` to each line. */
  child(keys: LogKeys): Logger;
}

/** Log levels, lowest first. */
export type LogLevel = "debug" | "info" | "warn" | "error" | "silent";

export interface LoggerOptions {
  /** Default: environment variable `TRIREME_LOG_LEVEL`, else `info`. */
  readonly level?: LogLevel;
  /** Keys added to every line. */
  readonly keys?: LogKeys;
  /** Receives each JSON line with its newline. Default: stdout, written synchronously so that a crash loses no line. */
  readonly sink?: (line: string) => void;
}

const LEVELS: ReadonlySet<string> = new Set<LogLevel>(["debug", "info", "warn", "error", "silent"]);

/** Maximum depth to which an error's cause chain is logged. Guards against cycles. */
const MAX_CAUSES = 4;

interface LoggedError {
  code: string;
  message: string;
  stack?: string;
  cause?: LoggedError;
}

function toLoggedError(thrown: unknown, depth = 0): LoggedError {
  const error = errorFrom(thrown);
  const raw = (thrown as { code?: unknown } | undefined)?.code;
  const logged: LoggedError = { code: typeof raw === "string" ? raw : error.code, message: error.message };
  // Expected failures need no stack trace.
  if (depth === 0 && thrown instanceof Error && thrown.name !== "TriremeError" && thrown.stack !== undefined) {
    logged.stack = thrown.stack;
  }
  const cause = thrown instanceof Error ? thrown.cause : undefined;
  if (cause !== undefined && depth < MAX_CAUSES) logged.cause = toLoggedError(cause, depth + 1);
  return logged;
}

function levelFromEnv(): LogLevel {
  const value = process.env["TRIREME_LOG_LEVEL"];
  return value !== undefined && LEVELS.has(value) ? (value as LogLevel) : "info";
}

type PinoLike = Pick<pino.Logger, "debug" | "info" | "warn" | "error" | "child">;

function wrap(inner: PinoLike): Logger {
  const at =
    (level: "debug" | "info" | "warn" | "error") =>
    (message: string, keys: LogKeys = {}): void =>
      inner[level](keys, message);
  return {
    debug: at("debug"),
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    child: (keys) => wrap(inner.child(keys)),
  };
}

/** Creates a logger that writes JSON lines `{level, time, component, ...keys, msg}`. `err` may be any thrown value. */
export function createLogger(component: string, options: LoggerOptions = {}): Logger {
  const describeLoss = (lines: number, code: string): string =>
    `${JSON.stringify({ level: "error", time: new Date(), component, lines, code, msg: "log lines dropped" })}\n`;
  const destination = { write: options.sink ?? createLineWriter(describeLoss) };
  return wrap(
    pino(
      {
        level: options.level ?? levelFromEnv(),
        base: { component, ...options.keys },
        timestamp: pino.stdTimeFunctions.isoTime,
        formatters: { level: (label) => ({ level: label }) },
        serializers: { err: (thrown: unknown) => toLoggedError(thrown) },
      },
      destination,
    ),
  );
}

/** Discards all messages. The default logger in libraries. */
export const silentLogger: Logger = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => silentLogger,
};
