import { type Field, type JsonObject, type Message, type Presence, type Shape, isObject, shorten } from "@trireme/api";
import { TriremeError, ownValue, parseJson } from "@trireme/base";
import { type FieldTree, LEAF, isEmpty, fieldTreeNode } from "./field-tree.ts";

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
  const omits = (key: string, value: unknown): boolean => {
    const field = ownValue(message.fields, key);
    if (field === undefined) return false;
    const { shape, neverOmitted } = field.definition;
    if (shape === "one") return field.omits(value);
    return !neverOmitted && field.presence !== "required" && isEmpty(value as JsonObject);
  };
  return { type: "object", child, isMap: false, omits };
}

function fieldShape({ definition: { shape, of, rule, atomic, granular } }: Field<unknown, Presence>): Shape {
  const inner = typeof of === "string" ? LEAF_SHAPE : granular ? objectShape(of) : messageShape(of);
  if (shape === "one") return atomic ? LEAF_SHAPE : inner;
  if (shape === "map") return atomic ? LEAF_SHAPE : { type: "object", child: () => inner, isMap: true };
  if (rule.type === "set") return { type: "set" };
  return rule.type === "map" ? { type: "keyed", keys: rule.keys, item: inner } : LEAF_SHAPE;
}

/** Returns the nested values by path element, or undefined if the value is merged as a whole. */
export function childrenOf(shape: Shape, value: unknown): Map<string, readonly [Shape, unknown]> | undefined {
  if (shape.type === "object" && isObject(value)) {
    return new Map(Object.keys(value).map((key) => [fieldElement(key), [shape.child(key), value[key]]]));
  }
  if (!Array.isArray(value)) return undefined;
  if (shape.type === "set") return new Map(value.map((item) => [valueElement(item), [LEAF_SHAPE, true]]));
  if (shape.type !== "keyed") return undefined;
  return new Map(value.map((item: JsonObject) => [keyElement(item, shape.keys), [shape.item, item]]));
}

/** Returns the fields that an applied configuration owns: leaves, empty objects, map entries and list elements. */
export function fieldsWithin(shape: Shape, value: unknown): FieldTree {
  return appliedNode(shape, value, false) ?? LEAF;
}

function appliedNode(shape: Shape, value: unknown, isElement: boolean): FieldTree | undefined {
  const nested = childrenOf(shape, value);
  if (nested === undefined || (nested.size === 0 && shape.type === "object")) return LEAF;
  const children: JsonObject = {};
  for (const [element, [child, item]] of nested) {
    const node = appliedNode(child, item, shape.type !== "object" || shape.isMap);
    if (node !== undefined) children[element] = node;
  }
  return fieldTreeNode(isElement, children);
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

/** Returns the paths of the declared lists, maps and structs in a value that are replaced as a whole. */
export function atomicPaths(shape: Shape, value: unknown, path = ""): string[] {
  if (typeof value !== "object" || value === null) return [];
  if (shape.type === "leaf") return [path];
  if (shape.type === "set" || (shape.type === "object" && shape.isMap)) return [];
  return Object.entries(value).flatMap(([key, item]) =>
    shape.type === "keyed"
      ? atomicPaths(shape.item, item, `${path}[${key}]`)
      : atomicPaths(shape.child(key), item, `${path}.${key}`),
  );
}

/** Formats a path for errors: `.spec.containers[name="a"].image`. */
export function formatPath(elements: readonly string[]): string {
  return shorten(elements.map(formatElement).join(""));
}

function formatElement(element: string): string {
  const content = element.slice(2);
  if (element.startsWith("f:")) return `.${content}`;
  if (element.startsWith("v:")) return `[=${content}]`;
  const keys = Object.entries(parseJson(content) as JsonObject);
  return `[${keys.map(([key, value]) => `${key}=${JSON.stringify(value)}`).join(",")}]`;
}
