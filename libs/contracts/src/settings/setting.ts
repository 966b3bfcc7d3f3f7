/** Definition of a cluster setting. Each setting is one key in the settings ConfigMap. */
export interface Setting<T> {
  /** Value if the key is absent. */
  readonly default: T;
  /** One sentence, shown in help output. */
  readonly help: string;
  /** Describes the valid values. Appended to "must be " in error messages. */
  readonly format: string;
  /** Returns undefined for an invalid value. */
  readonly parse: (text: string) => T | undefined;
}

export function choice<const T extends string>(values: readonly T[], fallback: NoInfer<T>, help: string): Setting<T> {
  const format = `${values.slice(0, -1).join(", ")} or ${values.at(-1)}`;
  return { default: fallback, help, format, parse: (text) => values.find((value) => value === text) };
}

export function pattern(
  matches: (text: string) => boolean,
  format: string,
  fallback: string,
  help: string,
): Setting<string> {
  return { default: fallback, help, format, parse: (text) => (matches(text) ? text : undefined) };
}

/** Defines a setting that holds a comma-separated list of unique names. */
export function names(isName: (text: string) => boolean, format: string, help: string): Setting<readonly string[]> {
  return {
    default: [],
    help,
    format: `${format}, separated by commas`,
    parse(text) {
      const all = text.split(",").map((name) => name.trim());
      const given = all.filter((name) => name !== "");
      return given.every(isName) && new Set(given).size === given.length ? given : undefined;
    },
  };
}

/** Defines an integer setting that accepts `min` to `max`, or -1 for unlimited. */
export function limit(min: number, max: number, fallback: number, help: string): Setting<number> {
  return {
    default: fallback,
    help,
    format: `an integer from ${min} to ${max}, or -1 for no limit`,
    parse(text) {
      if (!/^(?:-1|[0-9]{1,15})$/.test(text)) return undefined;
      const value = Number(text);
      return value === -1 || (value >= min && value <= max) ? value : undefined;
    },
  };
}

/** Defines a setting that holds a duration in whole seconds. */
export function seconds(max: number, fallback: number, help: string, min = 0): Setting<number> {
  return integer(min, max, fallback, help);
}

export function integer(min: number, max: number, fallback: number, help: string): Setting<number> {
  return {
    default: fallback,
    help,
    format: `an integer from ${min} to ${max}`,
    parse: (text) => (/^\d{1,9}$/.test(text) && Number(text) >= min && Number(text) <= max ? Number(text) : undefined),
  };
}
