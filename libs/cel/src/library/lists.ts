import { type Overload, define, method } from "../check/functions.ts";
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
  optionalOf,
  parameter,
} from "../check/types.ts";
import { sorted } from "../evaluator.ts";
import { duration } from "../values/time.ts";
import { Duration, EvaluationError, Optional, Uint, type Value, compare, equal } from "../values/values.ts";
import { int, uint } from "./operators.ts";

type Spend = (cost: number) => void;
type List = readonly unknown[];

const A = parameter("A");
const LIST = listOf(A);
const COMPARABLE: readonly Type[] = [INT, UINT, DOUBLE, BOOL, DURATION, TIMESTAMP, STRING, BYTES];
/** Costs for a function that traverses a list once. */
const READS_LIST = { cost: ([size = 0]: readonly number[]) => size, size: ([size = 0]: readonly number[]) => size };

/** Returns the smallest or largest item, depending on `sign`. */
function extreme(list: List, name: string, sign: 1 | -1): Value {
  if (list.length === 0) throw new EvaluationError(`${name} called on empty list`);
  return list.reduce((best, item) => ((compare(item, best) ?? 0) * sign < 0 ? item : best)) as Value;
}

function isSorted(list: List): boolean {
  return list.every((item, index) => index === 0 || (compare(list[index - 1], item) ?? 0) <= 0);
}

function sum(list: List, zero: Value): Value {
  let total: unknown = zero;
  for (const item of list) {
    if (total instanceof Duration) total = duration(total.nanos + (item as Duration).nanos);
    else if (total instanceof Uint) total = uint(total.value + (item as Uint).value);
    else if (typeof total === "bigint") total = int(total + BigInt(item as bigint));
    else total = (total as number) + (item as number);
  }
  return total as Value;
}

function distinct(list: List, spend: Spend): List {
  const scalars = new Set<unknown>();
  const others: unknown[] = [];
  return list.filter((item) => {
    // Only strings and booleans can use a Set. Compare the rest pairwise, since e.g. 1 equals 1.0.
    if (typeof item === "string" || typeof item === "boolean") return !scalars.has(item) && scalars.add(item);
    spend(others.length);
    if (others.some((other) => equal(item, other, spend))) return false;
    others.push(item);
    return true;
  });
}

function flatten(list: List, depth: number, spend: Spend, flat: List[number][] = []): List {
  if (depth < 0) throw new EvaluationError("level must be non-negative");
  spend(list.length);
  for (const item of list) {
    if (depth > 0 && Array.isArray(item)) flatten(item, depth - 1, spend, flat);
    else flat.push(item);
  }
  return flat;
}

function slice(list: List, start: bigint, end: bigint): List {
  const fail = (reason: string): never => {
    throw new EvaluationError(`cannot slice(${start}, ${end}), ${reason}`);
  };
  if (start < 0n || end < 0n) fail("negative indexes not supported");
  if (end < start) fail("start index must be less than or equal to end index");
  if (end > BigInt(list.length)) fail(`list is length ${list.length}`);
  return list.slice(Number(start), Number(end));
}

function range(length: bigint, spend: Spend): List {
  spend(Math.max(0, Number(length)));
  return Array.from({ length: Math.max(0, Number(length)) }, (_, index) => BigInt(index));
}

function contains(list: List, items: List, spend: Spend): boolean {
  return items.every((item) => {
    spend(list.length);
    return list.some((other) => equal(item, other, spend));
  });
}

const PRODUCT = { cost: ([a = 0, b = 0]: readonly number[]) => a * b };
const ITEM_POSITION: readonly Overload[] = [
  method(
    "indexOf",
    [LIST, A],
    INT,
    ([list, item], spend) => BigInt((list as List).findIndex((x) => equal(x, item, spend))),
    READS_LIST,
  ),
  method(
    "lastIndexOf",
    [LIST, A],
    INT,
    ([list, item], spend) => BigInt((list as List).findLastIndex((x) => equal(x, item, spend))),
    READS_LIST,
  ),
];

const optional = (list: List, at: number): Optional =>
  list.length === 0 ? Optional.none : new Optional(list.at(at) as Value);

function unwrap([list]: [List]): List {
  return list.flatMap((item) => {
    if (!(item instanceof Optional)) throw new EvaluationError("no such overload");
    return item.value === undefined ? [] : [item.value];
  });
}

/** The Kubernetes list library, and the `lists` (version 3) and `sets` extensions. */
export const LISTS: readonly Overload[] = [
  ...COMPARABLE.flatMap((type) => [
    method("isSorted", [listOf(type)], BOOL, ([list]) => isSorted(list), READS_LIST),
    method("min", [listOf(type)], type, ([list]) => extreme(list, "min", 1), READS_LIST),
    method("max", [listOf(type)], type, ([list]) => extreme(list, "max", -1), READS_LIST),
    method("sort", [listOf(type)], listOf(type), ([list], spend) => sorted(list, (item) => item, spend), READS_LIST),
  ]),
  method("sum", [listOf(INT)], INT, ([list]) => sum(list, 0n), READS_LIST),
  method("sum", [listOf(UINT)], UINT, ([list]) => sum(list, new Uint(0n)), READS_LIST),
  method("sum", [listOf(DOUBLE)], DOUBLE, ([list]) => sum(list, 0), READS_LIST),
  method("sum", [listOf(DURATION)], DURATION, ([list]) => sum(list, new Duration(0n)), READS_LIST),
  ...ITEM_POSITION,
  method(
    "includes",
    [DYN, DYN],
    BOOL,
    ([target, item], spend) => (Array.isArray(target) ? target : [target]).some((other) => equal(item, other, spend)),
    READS_LIST,
  ),
  method("slice", [LIST, INT, INT], LIST, ([list, start, end]) => slice(list, start, end), READS_LIST),
  method("reverse", [LIST], LIST, ([list]: [List]) => list.toReversed(), READS_LIST),
  method("distinct", [LIST], LIST, ([list], spend) => distinct(list, spend), READS_LIST),
  method("flatten", [listOf(LIST)], LIST, ([list], spend) => flatten(list, 1, spend)),
  method("flatten", [listOf(DYN), INT], listOf(DYN), ([list, depth], spend) => flatten(list, Number(depth), spend)),
  method("first", [LIST], optionalOf(A), ([list]) => optional(list, 0)),
  method("last", [LIST], optionalOf(A), ([list]) => optional(list, -1)),
  method("unwrapOpt", [listOf(optionalOf(A))], LIST, unwrap, READS_LIST),
  define("optional.unwrap", [listOf(optionalOf(A))], LIST, unwrap, READS_LIST),
  define("lists.range", [INT], listOf(INT), ([length], spend) => range(length, spend)),
  define("sets.contains", [LIST, LIST], BOOL, ([list, items], spend) => contains(list, items, spend), PRODUCT),
  define(
    "sets.equivalent",
    [LIST, LIST],
    BOOL,
    ([a, b], spend) => contains(a, b, spend) && contains(b, a, spend),
    PRODUCT,
  ),
  define(
    "sets.intersects",
    [LIST, LIST],
    BOOL,
    ([a, b], spend) => (a as List).some((item) => contains(b as List, [item], spend)),
    PRODUCT,
  ),
];
