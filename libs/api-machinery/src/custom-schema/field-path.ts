import { ownValue } from "@trireme/base";
import type { JsonSchema } from "./json-schema.ts";
import { valueSchemaOf } from "./schema-node.ts";

const ESCAPES: Readonly<Record<string, string>> = { a: "\x07", b: "\b", f: "\f", n: "\n", r: "\r", t: "\t", v: "\v" };

/**
 * Resolves a rule's `fieldPath`, such as `.spec.containers` or `.data['a.b']`, to the path notation used in errors.
 * Returns undefined if the schema has no such field.
 */
export function resolveFieldPath(root: JsonSchema, path: string): string | undefined {
  const part = /\.([^.[\]]+)|\['((?:[^'\\]|\\.)*)'\]/y;
  let schema: JsonSchema | undefined = root;
  let result = "";
  for (let at = 0; at < path.length; at = part.lastIndex) {
    part.lastIndex = at;
    const match = part.exec(path);
    if (match === null || schema === undefined) return undefined;
    const name: string = match[1] ?? match[2]!.replaceAll(/\\(.)/g, (_, letter: string) => ESCAPES[letter] ?? letter);
    const field: JsonSchema | undefined = ownValue(schema.properties, name);
    schema = field ?? (schema.properties ? undefined : valueSchemaOf(schema));
    if (schema === undefined) return undefined;
    result += field === undefined ? `[${name}]` : result === "" ? name : `.${name}`;
  }
  return result;
}
