import { TriremeError, ownValue } from "@trireme/base";
import type { Field, Message, Presence } from "../schema/message.ts";
import { type JsonObject, isObject } from "../patch/value.ts";
import { shorten } from "../shorten.ts";
import { type FieldTree, LEAF, nodeOf } from "./field-tree.ts";

/**
 * Field path elements, as in sigs.k8s.io/structured-merge-diff `fieldpath`: `f:spec` selects a field or map entry,
 * `k:{"name":"a"}` a keyed list element, and `v:"x"` a set member.
 */

/** Values assumed when a list element omits one of its key fields, as in Kubernetes. */
const KEY_DEFAULTS: Readonly<Record<string, unknown>> = { protocol: "TCP" };

export const fieldElement = (name: string): string => `f:${name}`;
export const valueElement = (value: unknown): string => `v:${JSON.stringify(value)}`;

/** Returns the path element of an object in a keyed list. */
export function keyElement(item: JsonObject, keys: readonly string[]): string {
  const entries = keys.toSorted().map((key) => [key, item[key] ?? KEY_DEFAULTS[key] ?? null]);
  return `k:${JSON.stringify(Object.fromEntries(entries))}`;
}

/** Merge strategy for a value. Leaves are replaced, objects merge field by field, and lists element by element. */
export type Shape =
  | { readonly type: "leaf" }
  | { readonly type: "object"; readonly child: (key: string) => Shape; readonly isMap: boolean }
  | { readonly type: "set" }
  | { readonly type: "keyed"; readonly keys: readonly string[]; readonly item: Shape };

const LEAF_SHAPE: Shape = { type: "leaf" };

export function messageShape(message: Message): Shape {
  if (message.atomic) return LEAF_SHAPE;
  return objectShape(message);
}

/**
 * Returns the shape of a root object or an element of a keyed list. These merge by field even if their message is
 * atomic elsewhere.
 */
export function objectShape(message: Message): Shape {
  const child = (key: string): Shape => {
    const field = ownValue(message.fields, key);
    return field === undefined ? LEAF_SHAPE : fieldShape(field);
  };
  return { type: "object", child, isMap: false };
}

function fieldShape({ definition: { shape, of, rule, atomic } }: Field<unknown, Presence>): Shape {
  const inner = typeof of === "string" ? LEAF_SHAPE : messageShape(of);
  if (shape === "one") return atomic ? LEAF_SHAPE : inner;
  if (shape === "map") return atomic ? LEAF_SHAPE : { type: "object", child: () => inner, isMap: true };
  if (rule.type === "set") return { type: "set" };
  return rule.type === "map" ? { type: "keyed", keys: rule.keys, item: inner } : LEAF_SHAPE;
}

/** Returns the fields of a value that a manager can own: leaves, map entries and list elements. */
export function fieldsOf(shape: Shape, value: unknown): FieldTree {
  return nodeOf(true, fieldsBelow(shape, value)) ?? LEAF;
}

/** Like {@link fieldsOf}, but only includes nested fields, not the value itself. Used for roots and structs. */
export function fieldsWithin(shape: Shape, value: unknown): FieldTree {
  return nodeOf(false, fieldsBelow(shape, value)) ?? LEAF;
}

function fieldsBelow(shape: Shape, value: unknown): JsonObject {
  const children: JsonObject = {};
  if (shape.type === "object" && isObject(value)) {
    for (const key of Object.keys(value)) {
      const child = shape.child(key);
      // A map entry is itself added to the field set. For a struct, only its fields are added.
      children[fieldElement(key)] = (shape.isMap ? fieldsOf : fieldsWithin)(child, value[key]);
    }
  } else if (shape.type === "set" && Array.isArray(value)) {
    for (const item of value) children[valueElement(item)] = LEAF;
  } else if (shape.type === "keyed" && Array.isArray(value)) {
    for (const item of value as JsonObject[]) children[keyElement(item, shape.keys)] = fieldsOf(shape.item, item);
  }
  return children;
}

/** Throws BadRequest if a keyed list contains two elements with the same key. */
export function checkDistinct(shape: Shape, value: unknown, path = ""): void {
  if (shape.type === "object" && isObject(value)) {
    for (const [key, item] of Object.entries(value)) checkDistinct(shape.child(key), item, `${path}.${key}`);
  } else if (shape.type === "keyed" && Array.isArray(value)) {
    const seen = new Set<string>();
    for (const item of value as JsonObject[]) {
      const key = keyElement(item, shape.keys);
      if (seen.has(key)) {
        throw new TriremeError(
          "BadRequest",
          `${shorten(path)}: duplicate entries for key ${shorten(formatElement(key))}`,
        );
      }
      seen.add(key);
      checkDistinct(shape.item, item, `${path}${formatElement(key)}`);
    }
  }
}

/** Formats a path for errors: `.spec.containers[name="a"].image`. */
export function formatPath(elements: readonly string[]): string {
  return shorten(elements.map(formatElement).join(""));
}

function formatElement(element: string): string {
  const content = element.slice(2);
  if (element.startsWith("f:")) return `.${content}`;
  if (element.startsWith("v:")) return `[=${content}]`;
  const keys = Object.entries(JSON.parse(content) as JsonObject);
  return `[${keys.map(([key, value]) => `${key}=${JSON.stringify(value)}`).join(",")}]`;
}
