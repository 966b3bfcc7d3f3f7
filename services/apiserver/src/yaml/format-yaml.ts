/** Strings that need no quotes, unless they are {@link RESERVED}. */
const PLAIN = /^[A-Za-z][\w./()-]*(?: [\w./()-]+)*$/;

/** Words that YAML 1.1 does not read as strings. */
const RESERVED = /^(?:true|false|yes|no|on|off|y|n|null|nan|inf)$/i;

/** Characters that JSON leaves unescaped and YAML does not allow. */
const UNPRINTABLE = /[\u007f-\u009f\ufeff\ufffe\uffff]/g;

/**
 * Formats a JSON value as YAML with sorted keys, as Kubernetes does. `indent` precedes all lines but the first. Much
 * faster than the package `yaml`, which would block the server for large objects.
 */
export function formatYaml(value: unknown, indent = ""): string {
  const parts: string[] = [];
  writeBlock(parts, value, indent);
  return parts.join("");
}

function writeBlock(parts: string[], value: unknown, indent: string): void {
  if (isScalar(value)) {
    parts.push(scalar(value), "\n");
    return;
  }
  const inner = `${indent}  `;
  const lines = Array.isArray(value) ? value.map((item) => ["- ", item] as const) : entriesOf(value);
  for (const [i, [head, item]] of lines.entries()) {
    parts.push(i === 0 ? "" : indent, head);
    if (Array.isArray(value)) writeBlock(parts, item, inner);
    else if (isScalar(item)) parts.push(" ", scalar(item), "\n");
    else {
      const below = Array.isArray(item) ? indent : inner;
      parts.push("\n", below);
      writeBlock(parts, item, below);
    }
  }
}

function entriesOf(value: object): (readonly [string, unknown])[] {
  const entries = Object.entries(value).filter(([, item]) => item !== undefined);
  return entries.toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([key, item]) => [`${scalar(key)}:`, item]);
}

/** Whether a value is written on one line: a scalar, or an empty list or object. */
function isScalar(value: unknown): value is string | number | boolean | null | undefined {
  return typeof value !== "object" || value === null || Object.values(value).every((item) => item === undefined);
}

function scalar(value: unknown): string {
  if (typeof value === "string" && PLAIN.test(value) && !RESERVED.test(value)) return value;
  const escape = (char: string): string => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return (JSON.stringify(value) ?? "null").replaceAll(UNPRINTABLE, escape);
}
