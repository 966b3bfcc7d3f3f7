import { TriremeError } from "@trireme/base";

/** One setting: its parser, default and help text. */
export interface Flag<T> {
  readonly help: string;
  /** The value's placeholder in `--help`, e.g. `MS` or `HOST:PORT,...`. */
  readonly placeholder: string;
  /** Whether the flag needs no value (`--verbose`) and can be negated (`--no-verbose`). */
  readonly isSwitch: boolean;
  /** The default value. Absent if the flag is required. */
  readonly fallback?: { readonly value: T };
  /** Parses the text, or throws a {@link FlagValueError}. */
  parse(text: string): T;
}

interface Common {
  readonly help: string;
  readonly placeholder?: string;
}

interface Defaulted<T> extends Common {
  readonly default: T;
}

interface Optional extends Common {
  readonly optional: true;
}

type Options<T> = Common | Defaulted<T> | Optional;

function build<T>(options: Options<T>, placeholder: string, parse: (text: string) => T, isSwitch = false): Flag<T> {
  const base = { help: options.help, placeholder: options.placeholder ?? placeholder, isSwitch, parse };
  if ("default" in options) return { ...base, fallback: { value: options.default } };
  if ("optional" in options) return { ...base, fallback: { value: undefined as T } };
  return base;
}

/** Thrown for an invalid flag value. {@link parseConfig} prefixes the message with the flag name and value. */
export class FlagValueError extends Error {}

function stringFlag(options: Optional & { pattern?: RegExp; patternHelp?: string }): Flag<string | undefined>;
function stringFlag(options: (Common | Defaulted<string>) & { pattern?: RegExp; patternHelp?: string }): Flag<string>;
function stringFlag(options: Options<string> & { pattern?: RegExp; patternHelp?: string }): Flag<string | undefined> {
  return build<string>(options, "TEXT", (text) => {
    if (text === "") throw new FlagValueError("must not be empty");
    if (options.pattern !== undefined && !options.pattern.test(text)) {
      throw new FlagValueError(`must be ${options.patternHelp ?? `like ${String(options.pattern)}`}`);
    }
    return text;
  });
}

interface Range {
  readonly min?: number;
  readonly max?: number;
}

function intFlag(options: Optional & Range): Flag<number | undefined>;
function intFlag(options: (Common | Defaulted<number>) & Range): Flag<number>;
function intFlag(options: Options<number> & Range): Flag<number | undefined> {
  const min = options.min ?? 0;
  const max = options.max ?? Number.MAX_SAFE_INTEGER;
  return build<number>(options, "N", (text) => {
    const value = Number(text);
    if (!/^-?\d+$/.test(text) || !Number.isSafeInteger(value) || value < min || value > max) {
      const bounds = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
      throw new FlagValueError(`must be an integer ${bounds}`);
    }
    return value;
  });
}

function booleanFlag(options: Defaulted<boolean>): Flag<boolean> {
  const values = new Map([
    ["true", true],
    ["1", true],
    ["false", false],
    ["0", false],
  ]);
  return build<boolean>(
    options,
    "true|false",
    (text) => {
      const value = values.get(text);
      if (value === undefined) throw new FlagValueError("must be true or false");
      return value;
    },
    true,
  );
}

function listFlag(options: (Common | Defaulted<readonly string[]>) & { item?: RegExp; itemHelp?: string }) {
  return build<readonly string[]>(options, "A,B,...", (text) => {
    const items = text === "" ? [] : text.split(",").map((item) => item.trim());
    for (const item of items) {
      if (item === "" || (options.item !== undefined && !options.item.test(item))) {
        throw new FlagValueError(
          `must be a comma-separated list of ${options.itemHelp ?? "items"}; invalid item "${item}"`,
        );
      }
    }
    return Object.freeze(items);
  });
}

function mapFlag(options: Common | Defaulted<ReadonlyMap<string, string>>): Flag<ReadonlyMap<string, string>> {
  return build<ReadonlyMap<string, string>>(options, "NAME=VALUE,...", (text) => {
    const map = new Map<string, string>();
    for (const item of text.split(",")) {
      const at = item.indexOf("=");
      if (at <= 0 || at === item.length - 1) {
        throw new FlagValueError(`must be a comma-separated list of NAME=VALUE; invalid item "${item}"`);
      }
      const name = item.slice(0, at).trim();
      if (map.has(name)) throw new FlagValueError(`must not contain "${name}" twice`);
      map.set(name, item.slice(at + 1).trim());
    }
    return map;
  });
}

function choiceFlag<const C extends string>(
  choices: readonly C[],
  options: { readonly help: string; readonly default?: C; readonly placeholder?: string },
): Flag<C> {
  return build<C>(options as Options<C>, choices.join("|"), (text) => {
    const found = choices.find((choice) => choice === text);
    if (found === undefined) throw new FlagValueError(`must be one of ${choices.join(", ")}`);
    return found;
  });
}

/** `HOST:PORT`, where the host is a name or an IPv4 address. */
const HOST_PORT = /^[A-Za-z0-9.-]+:\d{1,5}$/;

function hostPortsFlag(options: Common | Defaulted<readonly string[]>): Flag<readonly string[]> {
  return listFlag({ placeholder: "HOST:PORT,...", ...options, item: HOST_PORT, itemHelp: "HOST:PORT" });
}

/** Flag constructors, one per type. A flag without `default` or `optional: true` is required. */
export const flag = {
  string: stringFlag,
  int: intFlag,
  boolean: booleanFlag,
  list: listFlag,
  map: mapFlag,
  choice: choiceFlag,
  hostPorts: hostPortsFlag,
} as const;

/** Returns a setting's flag name: `heartbeatMs` -> `heartbeat-ms`. */
export function flagName(key: string): string {
  return key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** Returns a setting's environment variable: `heartbeatMs` -> `TRIREME_HEARTBEAT_MS`. */
export function envName(key: string): string {
  return `TRIREME_${flagName(key).replaceAll("-", "_").toUpperCase()}`;
}

export function usageError(message: string): TriremeError {
  return new TriremeError("BadRequest", message);
}
