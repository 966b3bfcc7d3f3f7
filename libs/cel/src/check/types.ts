import { Duration, Timestamp, type Value } from "../values/values.ts";
import { parseDuration, parseTimestamp } from "../values/time.ts";

/**
 * A CEL type. `maxSize` bounds the size of its values for cost estimation: characters in a string, items in a list or
 * entries in a map.
 */
export interface Type {
  readonly kind:
    | "dyn"
    | "bool"
    | "int"
    | "uint"
    | "double"
    | "string"
    | "bytes"
    | "null"
    | "timestamp"
    | "duration"
    | "type"
    | "list"
    | "map"
    | "object"
    | "optional"
    | "opaque"
    /** A type parameter of a generic function, inferred from the arguments. */
    | "parameter";
  /** Name of an object, opaque type or parameter. */
  readonly name?: string;
  /** Type arguments: a list's element type, a map's key and value types, or an optional's value type. */
  readonly of?: readonly Type[];
  readonly maxSize?: number;
  /** Key fields for `x-kubernetes-list-type: map`. Empty for `set`, where whole items are compared. */
  readonly identity?: readonly string[];
  /** Looks up an object field. Resolved lazily, since an expression uses few fields. */
  readonly field?: (name: string) => Field | undefined;
}

export interface Field {
  /** The JSON property name, which may differ from the field name used in expressions. */
  readonly key: string;
  readonly type: Type;
}

const scalar = (kind: Type["kind"]): Type => ({ kind });

export const DYN = scalar("dyn");
export const BOOL = scalar("bool");
export const INT = scalar("int");
export const UINT = scalar("uint");
export const DOUBLE = scalar("double");
export const STRING = scalar("string");
export const BYTES = scalar("bytes");
export const NULL = scalar("null");
export const TIMESTAMP = scalar("timestamp");
export const DURATION = scalar("duration");
export const TYPE = scalar("type");
export const listOf = (item: Type, maxSize?: number): Type => ({
  kind: "list",
  of: [item],
  ...(maxSize === undefined ? {} : { maxSize }),
});
export const mapOf = (key: Type, value: Type, maxSize?: number): Type => ({
  kind: "map",
  of: [key, value],
  ...(maxSize === undefined ? {} : { maxSize }),
});
export const optionalOf = (type: Type): Type => ({ kind: "optional", of: [type] });
export const opaque = (name: string): Type => ({ kind: "opaque", name });
export const parameter = (name: string): Type => ({ kind: "parameter", name });

/** The element type of an empty literal. It matches any type and is never bound, so bindings cannot form a cycle. */
export const UNKNOWN = parameter("unknown");

const NAMES: Partial<Record<Type["kind"], string>> = {
  null: "null",
  timestamp: "timestamp",
  duration: "duration",
  optional: "optional_type",
};

/** Returns a type as cel-go prints it. */
export function formatType(type: Type): string {
  const { kind, name, of } = type === UNKNOWN ? DYN : type;
  const base = name ?? NAMES[kind] ?? kind;
  return of === undefined ? base : `${base}(${of.map(formatType).join(", ")})`;
}

/** Maps type parameters to the types inferred from a call's arguments. */
export type Bindings = Map<string, Type>;

/** Returns whether `given` is assignable to `expected`. Binds the type parameters of `expected`. */
export function isAssignable(given: Type, expected: Type, bindings: Bindings): boolean {
  if (expected === UNKNOWN) return true;
  if (expected.kind === "parameter") {
    const bound = bindings.get(expected.name!);
    // The element type of a literal such as `[]` is unknown, so let a later argument refine the binding.
    if (bound === undefined || bound.kind === "dyn" || isUnknown(bound)) {
      if (bound?.of && ![bound.kind, "dyn", "null", "parameter"].includes(given.kind)) return false;
      bindings.set(expected.name!, given);
      return true;
    }
    return isAssignable(given, bound, bindings) || isAssignable(bound, given, bindings);
  }
  if (given.kind === "dyn" || expected.kind === "dyn" || given.kind === "parameter") return true;
  if (given.kind !== expected.kind) return isNullable(expected) && given.kind === "null";
  if (given.name !== expected.name) return false;
  return (given.of ?? []).every((type, index) => isAssignable(type, expected.of![index]!, bindings));
}

function isNullable({ kind }: Type): boolean {
  return ["object", "timestamp", "duration", "opaque", "optional"].includes(kind);
}

function isUnknown(type: Type): boolean {
  return type === UNKNOWN || type.kind === "null" || (type.of?.some(isUnknown) ?? false);
}

/** Returns the type that holds the values of two assignable types. */
export function commonType(a: Type, b: Type): Type {
  if (a === UNKNOWN || a.kind === "null" || b.kind === "dyn") return b;
  return a.of && b.of ? { ...a, of: a.of.map((inner, index) => commonType(inner, b.of![index]!)) } : a;
}

/** Substitutes bound types for type parameters. Unbound parameters become dyn. */
export function resolve(type: Type, bindings: Bindings): Type {
  if (type === UNKNOWN) return type;
  if (type.kind === "parameter") return bindings.get(type.name!) ?? DYN;
  if (type.of === undefined) return type;
  return { ...type, of: type.of.map((inner) => resolve(inner, bindings)) };
}

/** Returns whether a value has the given type. Used for runtime overload resolution. */
export function hasType(value: unknown, { kind, name }: Type, typeName: (value: unknown) => string): boolean {
  switch (kind) {
    case "dyn":
    case "parameter":
      return true;
    case "object":
      return typeName(value) === "map";
    case "opaque":
      return typeName(value) === name;
    default:
      return typeName(value) === (TYPE_NAMES[kind] ?? kind);
  }
}

const TYPE_NAMES: Partial<Record<Type["kind"], string>> = {
  null: "null_type",
  timestamp: "google.protobuf.Timestamp",
  duration: "google.protobuf.Duration",
  optional: "optional_type",
};

/** Converts a JSON value to its declared type. Other values are returned unchanged. */
export function convert(value: unknown, { kind }: Type): Value {
  if (typeof value === "number") return kind !== "double" && Number.isSafeInteger(value) ? BigInt(value) : value;
  if (typeof value === "bigint" && kind === "double") return Number(value);
  if (typeof value === "string" && kind !== "string") {
    if (kind === "timestamp") return new Timestamp(parseTimestamp(value) ?? 0n);
    if (kind === "duration") return new Duration(parseDuration(value) ?? 0n);
    if (kind === "bytes") return fromBase64(value);
  }
  return value as Value;
}

function fromBase64(text: string): Uint8Array {
  const binary = /^[A-Za-z\d+/]*={0,2}$/.test(text) && text.length % 4 === 0 ? atob(text) : "";
  return Uint8Array.from(binary, (character) => character.charCodeAt(0));
}
