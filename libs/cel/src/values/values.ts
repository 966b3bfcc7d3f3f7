/**
 * JavaScript representation of CEL values. CEL ints are bigints and doubles are numbers. JSON objects and arrays are
 * not copied; their contents are converted to the declared type on access ({@link ../check/types.ts}).
 */
export type Value =
  | null
  | boolean
  | bigint
  | number
  | string
  | Uint
  | Uint8Array
  | Timestamp
  | Duration
  | Optional
  | TypeValue
  | Opaque
  | readonly unknown[]
  | ReadonlyMap<unknown, unknown>
  | { readonly [key: string]: unknown };

/** An unsigned integer. */
export class Uint {
  readonly value: bigint;

  constructor(value: bigint) {
    this.value = value;
  }
}

/** A point in time, in nanoseconds since 1970. */
export class Timestamp {
  readonly nanos: bigint;

  constructor(nanos: bigint) {
    this.nanos = nanos;
  }
}

export class Duration {
  readonly nanos: bigint;

  constructor(nanos: bigint) {
    this.nanos = nanos;
  }
}

/** A value that may be absent. */
export class Optional {
  static readonly none = new Optional(undefined);
  readonly value: Value | undefined;

  constructor(value: Value | undefined) {
    this.value = value;
  }
}

/** A field that is computed on first access. `compute` receives the remaining cost budget. */
export class Lazy {
  private readonly compute: (budget: number) => Computed;
  private known: Computed | undefined;

  constructor(compute: (budget: number) => Computed) {
    this.compute = compute;
  }

  /** Returns the value or the error. Only the first read has a cost. */
  read(budget: number): Computed {
    const { known } = this;
    if (known !== undefined) return { ...known, cost: 0 };
    this.known = this.compute(budget);
    return this.known;
  }
}

type Computed = { readonly cost: number } & ({ readonly value: Value } | { readonly error: string });

/** The runtime representation of a type, such as the result of `type(x)`. */
export class TypeValue {
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }
}

/** A value of a library-defined type, such as a URL. Equal values have the same `key`. */
export class Opaque<T = unknown> {
  readonly type: string;
  readonly key: string;
  readonly content: T;

  constructor(type: string, key: string, content: T) {
    this.type = type;
    this.key = key;
    this.content = content;
  }
}

/** An evaluation error. Does not extend Error, to avoid the cost of capturing a stack trace. */
export class EvaluationError {
  readonly message: string;

  constructor(message: string) {
    this.message = message;
  }
}

/** Returns the type name of a value. */
export function typeNameOf(value: unknown): string {
  switch (typeof value) {
    case "boolean":
      return "bool";
    case "bigint":
      return "int";
    case "number":
      return "double";
    case "string":
      return "string";
    default:
  }
  if (value === null) return "null_type";
  if (Array.isArray(value)) return "list";
  if (value instanceof Uint) return "uint";
  if (value instanceof Uint8Array) return "bytes";
  if (value instanceof Timestamp) return "google.protobuf.Timestamp";
  if (value instanceof Duration) return "google.protobuf.Duration";
  if (value instanceof Optional) return "optional_type";
  if (value instanceof TypeValue) return "type";
  return value instanceof Opaque ? value.type : "map";
}

/** Returns the entries of a map or an object. Keys of objects are strings. */
export function entriesOf(map: unknown): [unknown, unknown][] {
  return map instanceof Map ? [...(map as ReadonlyMap<unknown, unknown>)] : Object.entries(map as object);
}

/** Looks up `key` in a map or object. Returns undefined if it is absent. */
export function lookUp(map: unknown, key: unknown): unknown {
  const plain = key instanceof Uint ? key.value : Number.isInteger(key) ? BigInt(key as number) : key;
  if (map instanceof Map) return (map as ReadonlyMap<unknown, unknown>).get(plain);
  const record = map as Record<string, unknown>;
  return typeof plain === "string" && Object.hasOwn(record, plain) ? record[plain] : undefined;
}

/** Returns the length of a string, bytes value or collection. Numbers, booleans and similar values have size 1. */
export function sizeOf(value: unknown): number {
  if (typeof value === "string" || Array.isArray(value) || value instanceof Uint8Array) return value.length;
  if (typeof value !== "object" || value === null) return 1;
  if (value instanceof Map) return value.size;
  if (value instanceof Opaque) return value.key.length;
  if (value instanceof Optional) return value.value === undefined ? 1 : sizeOf(value.value);
  return typeNameOf(value) === "map" ? Object.keys(value).length : 1;
}

function numberOf(value: unknown): bigint | number | undefined {
  if (typeof value === "bigint" || typeof value === "number") return value;
  return value instanceof Uint ? value.value : undefined;
}

/**
 * Implements CEL equality. Values of different types are unequal, except that numbers compare by value. The cost is
 * charged through `spend`.
 */
export function equal(a: unknown, b: unknown, spend: (cost: number) => void): boolean {
  if (a === b) return true;
  if (typeof a === "string" || typeof b === "string") return false;
  const x = numberOf(a);
  if (x !== undefined) {
    const y = numberOf(b);
    // An integer is rounded to a double, as in `compare`.
    return typeof x === typeof y ? x === y : Number(x) === Number(y);
  }
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  spend(1);
  if (Array.isArray(a) || a instanceof Uint8Array) {
    if (!(Array.isArray(b) || b instanceof Uint8Array) || a.length !== b.length) return false;
    return (a as unknown[]).every((item, index) => equal(item, (b as unknown[])[index], spend));
  }
  const type = typeNameOf(a);
  if (type !== typeNameOf(b)) return false;
  if (type === "map") {
    const entries = entriesOf(a);
    spend(entries.length);
    if (entries.length !== sizeOf(b)) return false;
    return entries.every(([key, value]) => {
      const other = lookUp(b, key);
      return other !== undefined && equal(value, other, spend);
    });
  }
  if (a instanceof Opaque) return a.key === (b as Opaque).key;
  if (a instanceof TypeValue) return a.name === (b as TypeValue).name;
  if (a instanceof Optional) {
    const other = (b as Optional).value;
    if (a.value === undefined || other === undefined) return a.value === other;
    return equal(a.value, other, spend);
  }
  return (a as Timestamp).nanos === (b as Timestamp).nanos;
}

/** Compares two values and returns a negative, zero or positive number, or undefined if they are not comparable. */
export function compare(a: unknown, b: unknown): number | undefined {
  const x = numberOf(a);
  const y = numberOf(b);
  // An integer is rounded to a double before it is compared with one.
  if (x !== undefined && y !== undefined) return typeof x === typeof y ? order(x, y) : order(Number(x), Number(y));
  if (typeof a === "string" && typeof b === "string") return compareTexts(a, b);
  if (typeof a === "boolean" && typeof b === "boolean") return order(a, b);
  if (a instanceof Timestamp && b instanceof Timestamp) return order(a.nanos, b.nanos);
  if (a instanceof Duration && b instanceof Duration) return order(a.nanos, b.nanos);
  if (a instanceof Uint8Array && b instanceof Uint8Array) {
    const at = a.findIndex((byte, index) => byte !== b[index]);
    return at === -1 ? order(a.length, b.length) : order(a[at]!, b[at] ?? -1);
  }
  return undefined;
}

/** NaN is neither less than, equal to nor greater than anything. */
const order = <T>(x: T, y: T): number => (x < y ? -1 : x > y ? 1 : x === y ? 0 : Number.NaN);

/** Compares strings by code point, matching Go. JavaScript's `<` compares UTF-16 code units instead. */
function compareTexts(a: string, b: string): number {
  if (a === b) return 0;
  const length = Math.min(a.length, b.length);
  let at = 0;
  while (at < length && a.charCodeAt(at) === b.charCodeAt(at)) at++;
  const unit = (text: string): number => {
    const code = at < text.length ? text.charCodeAt(at) : -1;
    // Surrogates encode code points that sort after all other code units.
    return code >= 0xd800 && code < 0xe000 ? code + 0x10000 : code;
  };
  return unit(a) - unit(b);
}
