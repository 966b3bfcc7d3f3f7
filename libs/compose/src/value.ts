import { closest } from "@trireme/api";
import { ComposeError, type ComposeErrorKind, type Place } from "./error.ts";
import { resolvePath } from "./files.ts";

export type Variables = ReadonlyMap<string, string>;

/** The context in which a file was loaded. */
export interface Scope {
  /** The directory against which relative paths are resolved. */
  readonly directory: string;
  readonly variables: Variables;
}

export interface Origin {
  readonly scope: Scope;
  /** For example `services.web.ports[0]`. */
  readonly path: string;
  readonly place: Place;
  /** The location of the key, if the value is in a mapping. */
  readonly keyPlace: Place;
  readonly tag: string | undefined;
}

type Data = string | null | readonly Value[] | ReadonlyMap<string, Value>;

const SECONDS: Readonly<Record<string, number>> = { ns: 1e-9, us: 1e-6, ms: 1e-3, s: 1, m: 60, h: 3600, d: 86_400 };
const DURATION_PART = /(\d+(?:\.\d+)?)(ns|us|ms|s|m|h|d)/g;

/**
 * An immutable YAML value with its origin. Scalars stay text until they are used, because any of them may be the result
 * of an interpolation. The methods that convert them throw a ComposeError with the value's place.
 */
export class Value {
  readonly data: Data;
  readonly origin: Origin;

  constructor(data: Data, origin: Origin) {
    this.data = data;
    this.origin = origin;
  }

  get type(): "null" | "scalar" | "list" | "mapping" {
    if (this.data === null) return "null";
    if (typeof this.data === "string") return "scalar";
    return Array.isArray(this.data) ? "list" : "mapping";
  }

  /** The text of a scalar, otherwise empty. */
  get text(): string {
    return typeof this.data === "string" ? this.data : "";
  }

  get items(): readonly Value[] {
    return Array.isArray(this.data) ? this.data : [];
  }

  get fields(): ReadonlyMap<string, Value> {
    return this.data instanceof Map ? this.data : new Map();
  }

  /** Returns the value at a dotted path, unless it is missing or null. */
  get(path: string): Value | undefined {
    const found = path.split(".").reduce<Value | undefined>((at, key) => at?.fields.get(key), this);
    return found?.data === null ? undefined : found;
  }

  /** Like {@link get}, but treats an empty string as missing, because an unset variable expands to one. */
  given(path: string): Value | undefined {
    const found = this.get(path);
    return found?.data === "" ? undefined : found;
  }

  require(key: string): Value {
    return this.given(key) ?? this.fail(`"${key}" is required`, `add the key "${key}"`);
  }

  list(path: string): readonly Value[] {
    return this.get(path)?.items ?? [];
  }

  /** Like {@link list}, for a key that may also be a scalar. */
  oneOrMore(path: string): readonly Value[] {
    const found = this.get(path);
    return found?.type === "scalar" ? [found] : (found?.items ?? []);
  }

  entries(path: string): [string, Value][] {
    return [...(this.get(path)?.fields ?? [])];
  }

  isTrue(path: string): boolean {
    return this.given(path)?.boolean() ?? false;
  }

  /** Returns a new value with the given data and the same origin. */
  with(data: Data): Value {
    return new Value(data, this.origin);
  }

  /** Returns a mapping of the defined fields with the same origin. */
  withFields(fields: Readonly<Record<string, string | Value | undefined>>): Value {
    const defined = Object.entries(fields).flatMap(([key, one]): [string, Value][] =>
      one === undefined ? [] : [[key, typeof one === "string" ? this.with(one) : one]],
    );
    return this.with(new Map(defined));
  }

  boolean(): boolean {
    if (/^(?:true|yes|y|on)$/i.test(this.text)) return true;
    return /^(?:false|no|n|off)$/i.test(this.text) ? false : this.invalid("true or false");
  }

  integer(min = 0, max = 2 ** 31 - 1): number {
    const value = /^-?\d+$/.test(this.text) ? Number(this.text) : Number.NaN;
    return value >= min && value <= max ? value : this.invalid(`an integer from ${min} to ${max}`);
  }

  number(): number {
    return /^(?:\d+\.?\d*|\.\d+)$/.test(this.text) ? Number(this.text) : this.invalid("a number such as 0.5");
  }

  /** Returns a duration, rounded up to whole seconds. */
  seconds(): number {
    if (this.text !== "0" && this.text.replaceAll(DURATION_PART, "") !== "") this.invalid("a duration such as 1m30s");
    const parts = [...this.text.matchAll(DURATION_PART)];
    return Math.ceil(parts.reduce((sum, [, amount, unit]) => sum + Number(amount) * SECONDS[unit!]!, 0));
  }

  /** Returns a size. All units of compose are powers of 1024. */
  bytes(): number {
    const [, amount, unit = "b"] =
      /^(\d+(?:\.\d+)?) ?(?:([kmgt])i?)?b?$/.exec(this.text.toLowerCase()) ?? this.invalid("a size such as 512m or 2g");
    return Math.floor(Number(amount) * 1024 ** "bkmgt".indexOf(unit));
  }

  oneOf<T extends string>(...choices: T[]): T {
    return choices.find((one) => one === this.text) ?? this.invalid(`one of ${choices.join(", ")}`);
  }

  /** Returns the text as an absolute path on the user's machine. */
  path(): string {
    const { directory, variables } = this.origin.scope;
    return resolvePath(
      directory,
      this.text.replace(/^~(?=\/|$)/, () => variables.get("HOME") ?? "~"),
    );
  }

  invalid(expected: string): never {
    return this.fail(`invalid value ${JSON.stringify(this.text)}`, `use ${expected}`);
  }

  fail(message: string, fix: string, kind: ComposeErrorKind = "value"): never {
    const { keyPlace, path, place } = this.origin;
    const at = kind === "key" || this.type !== "scalar" ? keyPlace : place;
    throw new ComposeError(kind, at, path === "" ? message : `${path}: ${message}`, fix);
  }
}

/** Returns the definition of `name` in a top-level section such as `volumes`, or fails at the reference. */
export function definitionOf(root: Value, section: string, reference: Value, name = reference.text): Value {
  const known = new Map(root.entries(section));
  const found = known.get(name);
  if (found !== undefined) return found;
  const fix = suggestion(name, [...known.keys()]) ?? `define it under the top-level key "${section}"`;
  return reference.fail(`undefined ${section.slice(0, -1)} "${name}"`, fix, "reference");
}

export function suggestion(typo: string, known: readonly string[]): string | undefined {
  const letters = (name: string): string => name.split("").toSorted().join("");
  const similar = closest(typo, known) ?? known.find((name) => letters(name) === letters(typo));
  return similar === undefined ? undefined : `did you mean "${similar}"?`;
}
