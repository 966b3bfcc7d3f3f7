import { type Overload, define, readText } from "./functions.ts";
import { BOOL, type Type } from "./types.ts";
import { type Value, entriesOf, equal, lookUp, typeNameOf } from "../values/values.ts";

type Spend = (cost: number) => void;
type List = readonly unknown[];

/** Returns a string key that is identical for equal values. */
function keyOf(value: unknown, spend: Spend): string {
  spend(1);
  if (typeof value === "string") return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map((item) => keyOf(item, spend)).join()}]`;
  if (value !== null && typeNameOf(value) === "map") {
    const entries = entriesOf(value).map(([key, item]) => `${keyOf(key, spend)}:${keyOf(item, spend)}`);
    return `{${entries.toSorted().join()}}`;
  }
  return String(value);
}

/** Indexes list items by their key fields, or by the whole item if `keys` is empty. */
function indexed(list: List, keys: readonly string[], spend: Spend): Map<string, unknown> {
  const identityOf = (item: unknown): unknown => (keys.length === 0 ? item : keys.map((key) => lookUp(item, key)));
  return new Map(list.map((item) => [keyOf(identityOf(item), spend), item]));
}

function isEqual(a: List, b: List, keys: readonly string[], spend: Spend): boolean {
  if (a.length !== b.length) return false;
  const others = indexed(b, keys, spend);
  return [...indexed(a, keys, spend)].every(([key, item]) => others.has(key) && equal(item, others.get(key), spend));
}

/**
 * Returns the `==`, `!=` or `+` overload for lists of type `set` or `map`, or undefined for other operators. Equality
 * ignores order. Concatenation merges duplicates: the last value wins and keeps the position of the first.
 */
export function identityOperator(name: string, type: Type): Overload | undefined {
  const keys = type.identity!;
  const types = [type, type];
  const costs = { cost: ([a = 0, b = 0]: readonly number[]) => readText(Math.min(a, b)) };
  switch (name) {
    case "_==_":
      return define(name, types, BOOL, ([a, b]: [List, List], spend) => isEqual(a, b, keys, spend), costs);
    case "_!=_":
      return define(name, types, BOOL, ([a, b]: [List, List], spend) => !isEqual(a, b, keys, spend), costs);
    case "_+_":
      return define(name, types, type, ([a, b]: [List, List], spend): Value => [
        ...indexed([...a, ...b], keys, spend).values(),
      ]);
    default:
      return undefined;
  }
}
