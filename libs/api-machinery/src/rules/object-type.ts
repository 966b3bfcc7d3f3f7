import type { Field, Type } from "@trireme/cel";

const RESERVED =
  "true false null in as break const continue else for function if import let loop package namespace return var void while";
const IS_RESERVED: ReadonlySet<string> = new Set(RESERVED.split(" "));
/** Escape sequences for characters that cannot appear literally in CEL field names. */
const ESCAPES = new Map([
  ["__", "__underscores__"],
  [".", "__dot__"],
  ["-", "__dash__"],
  ["/", "__slash__"],
]);

/** Returns a CEL object type whose field types are resolved by `typeOf`. */
export function objectType(typeOf: (key: string) => Type | undefined, typeName = "object"): Type {
  const field = (name: string): Field | undefined => {
    const key = unescapeFieldName(name);
    const type = typeOf(key);
    return type === undefined ? undefined : { key, type };
  };
  // Kubernetes' cost estimator treats object comparisons as free.
  return { kind: "object", name: typeName, field, maxSize: 0 };
}

/** Converts an escaped CEL field name to its JSON key, e.g. `__namespace__` to `namespace`. */
function unescapeFieldName(name: string): string {
  const word = /^__(\w+)__$/.exec(name)?.[1];
  if (word !== undefined && IS_RESERVED.has(word)) return word;
  return [...ESCAPES].reduce((key, [part, escaped]) => key.replaceAll(escaped, part), name);
}

/** Whether the name is a valid CEL identifier and not a reserved word. */
export function isIdentifier(name: string): boolean {
  return /^[A-Za-z_][A-Za-z0-9_]*$/.test(name) && !IS_RESERVED.has(name);
}
