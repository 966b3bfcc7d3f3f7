import { ownValue } from "@trireme/base";
import { isObject } from "./json.ts";

/**
 * JSONPath as in kubectl and CustomResourceDefinitions: `.spec.replicas`, `.metadata.labels.app\.kubernetes\.io/name`,
 * `.spec.ports[0].port`, `.status.conditions[?(@.type=="Ready")].status`.
 */
export type JsonPath = readonly Step[];

type Step =
  | { readonly type: "field"; readonly name: string }
  | { readonly type: "index"; readonly index: number }
  | { readonly type: "slice"; readonly start: number; readonly end: number }
  | { readonly type: "all" }
  | { readonly type: "filter"; readonly path: readonly string[]; readonly equal: boolean; readonly value: string };

/** Maximum number of path segments, to bound evaluation time. */
const MAX_STEPS = 100;

const FIELD = /\.((?:[^.[\]\\{}\s]|\\.)+)/y;
const QUOTED_FIELD = /\[(?:'([^']+)'|"([^"]+)")\]/y;
/** As in Kubernetes, `[]` is the first item. */
const INDEX = /\[((?:-?\d{1,9})?)\]/y;
const SLICE = /\[(-?\d{1,9})?:(-?\d{1,9})?\]/y;
const ALL = /\[\*\]|\.\*/y;
const FILTER = /\[\?\(\s*@((?:\.[\w-]+)*)\s*(==|!=)\s*(?:'([^']*)'|"([^"]*)"|(true|false|-?\d+))\s*\)\]/y;

/** Parses a JSONPath. Returns undefined if it is malformed or uses unsupported syntax. */
export function parseJsonPath(text: string): JsonPath | undefined {
  const steps: Step[] = [];
  let at = 0;
  const match = (pattern: RegExp): RegExpExecArray | undefined => {
    pattern.lastIndex = at;
    const found = pattern.exec(text);
    if (found === null) return undefined;
    at = pattern.lastIndex;
    return found;
  };
  while (at < text.length && steps.length < MAX_STEPS) {
    let found: RegExpExecArray | undefined;
    if (text.startsWith(".[", at)) at++;
    if (match(ALL) !== undefined) steps.push({ type: "all" });
    else if ((found = match(FIELD)) !== undefined) steps.push({ type: "field", name: unescaped(found[1]!) });
    else if ((found = match(QUOTED_FIELD)) !== undefined)
      steps.push({ type: "field", name: unescaped((found[1] ?? found[2])!) });
    else if ((found = match(INDEX)) !== undefined) steps.push({ type: "index", index: Number(found[1]) });
    else if ((found = match(SLICE)) !== undefined) {
      steps.push({ type: "slice", start: Number(found[1] ?? 0), end: Number(found[2] ?? Infinity) });
    } else if ((found = match(FILTER)) !== undefined) {
      const value = (found[3] ?? found[4] ?? found[5])!;
      steps.push({ type: "filter", path: found[1]!.split(".").slice(1), equal: found[2] === "==", value });
    } else return undefined;
  }
  return at < text.length || steps.length === 0 ? undefined : steps;
}

function unescaped(name: string): string {
  return name.replaceAll(/\\(.)/g, "$1");
}

/** Returns the field names in a path, or undefined if it contains an index, slice, wildcard or filter. */
export function fieldsOfPath(path: JsonPath | undefined): readonly string[] | undefined {
  const names = path?.flatMap((step) => (step.type === "field" ? [step.name] : []));
  return names?.length === path?.length ? names : undefined;
}

/** Returns the first value at a path, or undefined. */
export function firstAt(path: JsonPath, root: unknown): unknown {
  return allAt(path, root)[0];
}

/** Returns all values at a path. */
export function allAt(path: JsonPath, root: unknown): unknown[] {
  let values = [root];
  for (const step of path) {
    values = values.flatMap((value) => follow(step, value)).filter((value) => value !== undefined && value !== null);
  }
  return values;
}

function follow(step: Step, value: unknown): unknown[] {
  switch (step.type) {
    case "field":
      return isObject(value) ? [ownValue(value, step.name)] : [];
    case "index":
      return Array.isArray(value) ? [value.at(step.index)] : [];
    case "slice":
      return Array.isArray(value) ? value.slice(step.start, step.end) : [];
    case "all":
      return Array.isArray(value) ? value : isObject(value) ? Object.values(value) : [];
    case "filter":
      if (!Array.isArray(value)) return [];
      return value.filter((item) => (String(valueAt(item, step.path)) === step.value) === step.equal);
  }
}

/** Returns the value at a path of field names, or undefined. */
export function valueAt(root: unknown, path: readonly string[]): unknown {
  let value = root;
  for (const name of path) value = isObject(value) ? ownValue(value, name) : undefined;
  return value;
}
