import { ownValue } from "@trireme/base";
import type { Outcome } from "../conversion.ts";
import { type Value, suggestion } from "../value.ts";
import type { Expand } from "./short-syntax.ts";

/** The schema of a value: how it is written, merged and reported. */
export interface Shape {
  /** The valid types after {@link expand}. Null is always valid. Undefined accepts any content. */
  readonly types?: readonly Value["type"][];
  readonly expand?: Expand;
  /** The keys of a mapping. */
  readonly fields?: Readonly<Record<string, Shape>>;
  /** The items of a list, or the values of a mapping with arbitrary keys. */
  readonly each?: Shape;
  /** Returns the merge key of a list item. If unset, the list is replaced when files are merged. */
  readonly identity?: (item: Value) => unknown;
  /** The default result of the conversion. If unset, the report covers the key through its parent or children. */
  readonly outcome?: Outcome;
  readonly reason?: string;
}

export function shapeOfField({ each, fields }: Shape, key: string): Shape | undefined {
  return fields === undefined ? (each ?? {}) : ownValue(fields, key);
}

/** Validates types and keys, and expands short syntaxes. */
export function normalize(written: Value, shape: Shape): Value {
  if (written.origin.tag === "!reset") return written.with(null);
  if (written.type === "null" || shape.types === undefined) return written;
  const value = shape.expand?.(written) ?? written;
  if (!shape.types.includes(value.type)) {
    const [wanted = "null"] = shape.types;
    value.fail(`must be a ${shape.types.join(" or ")}, not a ${value.type}`, SPELLING[wanted]);
  }
  if (value.type === "scalar") return value;
  if (value.type === "list") return value.with(value.items.map((item) => normalize(item, shape.each ?? {})));
  const fields = [...value.fields].map(([key, field]): [string, Value] => [
    key,
    normalize(field, shapeOfField(shape, key) ?? extension(key, field, shape)),
  ]);
  return value.with(new Map(fields));
}

const SPELLING = {
  null: "remove the value",
  scalar: 'write a single value, in quotes if it contains ": "',
  list: 'start each item with "- " on a line of its own',
  mapping: 'write "key: value" on indented lines',
};

/** Accepts keys that start with `x-`, and rejects other unknown keys. */
function extension(key: string, field: Value, { fields = {} }: Shape): Shape {
  if (key.startsWith("x-")) return {};
  const known = Object.keys(fields);
  const fallback = known.length > 12 ? "check its indentation, or remove it" : `use one of ${known.join(", ")}`;
  return field.fail(`unknown key "${key}"`, suggestion(key, known) ?? fallback, "key");
}

/** Merges normalized values by the rules of the Compose Specification, chapter "Merge and override". */
export function merge(base: Value | undefined, over: Value, shape: Shape): Value {
  if (base === undefined || over.origin.tag === "!override" || over.origin.tag === "!reset") return over;
  if (over.type === "null" && (base.type === "mapping" || shape.identity !== undefined)) return base;
  if (base.type !== over.type) return over;
  if (over.type === "mapping") {
    const fields = new Map(base.fields);
    for (const [key, field] of over.fields)
      fields.set(key, merge(fields.get(key), field, shapeOfField(shape, key) ?? {}));
    return base.with(fields);
  }
  return over.type === "list" && shape.identity !== undefined ? base.with([...base.items, ...over.items]) : over;
}

/** Removes keys with the tag `!reset`. Of list items with the same identity, keeps the last. */
export function compact(value: Value, shape: Shape): Value {
  const { identity } = shape;
  if (value.type === "list" && identity !== undefined) {
    return value.with([...new Map(value.items.map((item) => [identity(item), item])).values()]);
  }
  if (value.type !== "mapping") return value;
  const kept = [...value.fields].filter(([, field]) => field.origin.tag !== "!reset");
  return value.with(new Map(kept.map(([key, field]) => [key, compact(field, shapeOfField(shape, key) ?? {})])));
}
