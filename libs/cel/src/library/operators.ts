import { type Overload, define, readText } from "../check/functions.ts";
import {
  BOOL,
  BYTES,
  DOUBLE,
  DURATION,
  DYN,
  INT,
  STRING,
  TIMESTAMP,
  type Type,
  UINT,
  listOf,
  mapOf,
  optionalOf,
  parameter,
} from "../check/types.ts";
import { duration, timestamp } from "../values/time.ts";
import {
  type Duration,
  EvaluationError,
  Optional,
  type Timestamp,
  Uint,
  type Value,
  compare,
  equal,
  lookUp,
} from "../values/values.ts";

const A = parameter("A");
const B = parameter("B");

/** Returns `value`, or throws if it overflows int64. */
export function int(value: bigint): bigint {
  if (BigInt.asIntN(64, value) !== value) throw new EvaluationError("integer overflow");
  return value;
}

export function uint(value: bigint): Uint {
  if (BigInt.asUintN(64, value) !== value) throw new EvaluationError("unsigned integer overflow");
  return new Uint(value);
}

/** Declares an operator for int, uint and double. */
function arithmetic(name: string, exact: (a: bigint, b: bigint) => bigint, real?: (a: number, b: number) => number) {
  return [
    define(name, [INT, INT], INT, ([a, b]: [bigint, bigint]) => int(exact(a, b))),
    define(name, [UINT, UINT], UINT, ([a, b]: [Uint, Uint]) => uint(exact(a.value, b.value))),
    ...(real === undefined ? [] : [define(name, [DOUBLE, DOUBLE], DOUBLE, ([a, b]: [number, number]) => real(a, b))]),
  ];
}

function nonZero(value: bigint, error: string): bigint {
  if (value === 0n) throw new EvaluationError(error);
  return value;
}

/** Cost and result size estimates for concatenation. */
const JOINS = {
  cost: ([a = 0, b = 0]: readonly number[]) => readText(a + b),
  size: ([a = 0, b = 0]: readonly number[]) => a + b,
};
function joinBytes(a: Uint8Array, b: Uint8Array): Uint8Array {
  const result = new Uint8Array(a.length + b.length);
  result.set(a);
  result.set(b, a.length);
  return result;
}

const JOINS_LISTS = { cost: () => 1, size: JOINS.size };

const ADDITIONS: readonly Overload[] = [
  ...arithmetic(
    "_+_",
    (a, b) => a + b,
    (a, b) => a + b,
  ),
  define("_+_", [STRING, STRING], STRING, ([a, b]: [string, string]) => a + b, JOINS),
  define("_+_", [BYTES, BYTES], BYTES, ([a, b]: [Uint8Array, Uint8Array]) => joinBytes(a, b), JOINS),
  define(
    "_+_",
    [listOf(A), listOf(A)],
    listOf(A),
    ([a, b]: unknown[][], spend) => {
      spend((a!.length + b!.length) * 0.05);
      return [...a!, ...b!];
    },
    JOINS_LISTS,
  ),
  define("_+_", [TIMESTAMP, DURATION], TIMESTAMP, ([a, b]: [Timestamp, Duration]) => timestamp(a.nanos + b.nanos)),
  define("_+_", [DURATION, TIMESTAMP], TIMESTAMP, ([a, b]: [Duration, Timestamp]) => timestamp(a.nanos + b.nanos)),
  define("_+_", [DURATION, DURATION], DURATION, ([a, b]: [Duration, Duration]) => duration(a.nanos + b.nanos)),
  define("_-_", [TIMESTAMP, TIMESTAMP], DURATION, ([a, b]: [Timestamp, Timestamp]) => duration(a.nanos - b.nanos)),
  define("_-_", [TIMESTAMP, DURATION], TIMESTAMP, ([a, b]: [Timestamp, Duration]) => timestamp(a.nanos - b.nanos)),
  define("_-_", [DURATION, DURATION], DURATION, ([a, b]: [Duration, Duration]) => duration(a.nanos - b.nanos)),
];

const COMPARABLE: readonly (readonly [Type, Type])[] = [
  ...[INT, UINT, DOUBLE].flatMap((a) => [INT, UINT, DOUBLE].map((b): [Type, Type] => [a, b])),
  ...[STRING, BYTES, BOOL, TIMESTAMP, DURATION].map((type): [Type, Type] => [type, type]),
];

/** The cost of a string comparison depends on the shorter operand. */
const COMPARES = { cost: ([a = 0, b = 0]: readonly number[]) => readText(Math.min(a, b)) };

function comparison(name: string, accepts: (order: number) => boolean): Overload[] {
  return COMPARABLE.map((types) =>
    define(
      name,
      types,
      BOOL,
      ([a, b]) => {
        const order = compare(a, b);
        if (order === undefined) throw new EvaluationError("no such overload");
        return accepts(order);
      },
      types[0].kind === "string" || types[0].kind === "bytes" ? COMPARES : {},
    ),
  );
}

function itemAt(list: readonly unknown[], index: bigint | number | Uint): unknown {
  const at = Number(index instanceof Uint ? index.value : index);
  return Number.isInteger(at) ? list[at] : undefined;
}

function present(value: unknown, error: () => string): Value {
  if (value === undefined) throw new EvaluationError(error());
  return value as Value;
}

const optional = (value: unknown): Optional => (value === undefined ? Optional.none : new Optional(value as Value));
const unwrap = (value: unknown): unknown => (value instanceof Optional ? value.value : value);
const textOf = (key: unknown): string => String(key instanceof Uint ? key.value : key);

const ACCESS: readonly Overload[] = [
  ...[INT, UINT, DOUBLE].map((type) => ({
    ...define("_[_]", [listOf(A), type], A, ([list, index]) =>
      present(itemAt(list, index), () => `index out of bounds: ${textOf(index)}`),
    ),
    isDynamicOnly: type !== INT,
  })),
  define("_[_]", [mapOf(A, B), A], B, ([map, key]) => present(lookUp(map, key), () => `no such key: ${textOf(key)}`)),
  define("_[_]", [optionalOf(listOf(A)), INT], optionalOf(A), ([list, index]) =>
    optional(itemAt((unwrap(list) ?? []) as unknown[], index)),
  ),
  define("_[_]", [optionalOf(mapOf(A, B)), A], optionalOf(B), ([map, key]) => optional(lookUp(unwrap(map) ?? {}, key))),
  define("_[?_]", [listOf(A), INT], optionalOf(A), ([list, index]) => optional(itemAt(list, index))),
  define("_[?_]", [mapOf(A, B), A], optionalOf(B), ([map, key]) => optional(lookUp(map, key))),
  define("_[?_]", [optionalOf(listOf(A)), INT], optionalOf(A), ([list, index]) =>
    optional(itemAt((unwrap(list) ?? []) as unknown[], index)),
  ),
  define("_[?_]", [optionalOf(mapOf(A, B)), A], optionalOf(B), ([map, key]) =>
    optional(lookUp(unwrap(map) ?? {}, key)),
  ),
  define(
    "@in",
    [A, listOf(A)],
    BOOL,
    ([item, list]: [unknown, unknown[]], spend) => list.some((other) => equal(item, other, spend)),
    { cost: ([, size = 0]) => size },
  ),
  define("@in", [A, mapOf(A, B)], BOOL, ([key, map]) => lookUp(map, key) !== undefined),
];

export const OPERATORS: readonly Overload[] = [
  ...ADDITIONS,
  ...arithmetic(
    "_-_",
    (a, b) => a - b,
    (a, b) => a - b,
  ),
  ...arithmetic(
    "_*_",
    (a, b) => a * b,
    (a, b) => a * b,
  ),
  ...arithmetic(
    "_/_",
    (a, b) => a / nonZero(b, "division by zero"),
    (a, b) => a / b,
  ),
  ...arithmetic("_%_", (a, b) => a % nonZero(b, "modulus by zero")),
  define("-_", [INT], INT, ([a]: [bigint]) => int(-a)),
  define("-_", [DOUBLE], DOUBLE, ([a]: [number]) => -a),
  define("!_", [BOOL], BOOL, ([a]: [boolean]) => !a),
  define("_==_", [A, A], BOOL, ([a, b], spend) => equal(a, b, spend), COMPARES),
  define("_!=_", [A, A], BOOL, ([a, b], spend) => !equal(a, b, spend), COMPARES),
  ...comparison("_<_", (order) => order < 0),
  ...comparison("_<=_", (order) => order <= 0),
  ...comparison("_>_", (order) => order > 0),
  ...comparison("_>=_", (order) => order >= 0),
  ...ACCESS,
  define("dyn", [A], DYN, ([a]) => a),
];
