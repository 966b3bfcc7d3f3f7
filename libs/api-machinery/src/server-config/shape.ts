import type { Problems } from "@trireme/api";
import { ownValue } from "@trireme/base";

/** The structure of a configuration file: a scalar type, a list of one shape, or an object with optional fields. */
export type Shape = "string" | "boolean" | readonly [Shape] | { readonly [field: string]: Shape };

/** Reports values of the wrong type and fields that `shape` lacks. Returns whether there were none. */
export function checkShape(value: unknown, shape: Shape, path: string, problems: Problems): boolean {
  const mismatch = (expected: string): boolean => {
    problems.invalid(path === "" ? "document" : path, value, `must be ${expected}`);
    return false;
  };
  if (typeof shape === "string") return typeof value === shape || mismatch(`a ${shape}`);
  if (Array.isArray(shape)) {
    if (!Array.isArray(value)) return mismatch("a list");
    return value.map((item, i) => checkShape(item, shape[0] as Shape, `${path}[${i}]`, problems)).every(Boolean);
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) return mismatch("an object");
  const results = Object.entries(value).map(([key, item]) => {
    const field = path === "" ? key : `${path}.${key}`;
    const inner = ownValue(shape as Readonly<Record<string, Shape>>, key);
    if (inner !== undefined) return checkShape(item, inner, field, problems);
    problems.forbidden(field, `unknown or unsupported field; supported fields: ${Object.keys(shape).join(", ")}`);
    return false;
  });
  return results.every(Boolean);
}

/** Reports a value that is missing or not one of `supported`. */
export function checkChoice(
  value: string | undefined,
  supported: readonly string[],
  path: string,
  problems: Problems,
): void {
  if (!supported.includes(value ?? "")) problems.notSupported(path, value ?? "", supported);
}
