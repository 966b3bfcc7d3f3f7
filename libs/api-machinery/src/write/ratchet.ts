import { type FieldError, jsonEqual } from "@trireme/api";

/**
 * Returns only the errors introduced by an update. An error is pre-existing if `old` has one with the same message and
 * field value. List indexes are ignored, so inserting an item does not make existing errors look new.
 */
export function newErrors(
  object: object,
  errors: readonly FieldError[],
  old: object,
  oldErrors: readonly FieldError[],
): FieldError[] {
  const keyOf = ({ field, message }: FieldError): string => `${field.replaceAll(/\[\d+\]/g, "[]")}: ${message}`;
  const before = new Map<string, unknown[]>();
  for (const error of oldErrors) {
    const values = before.get(keyOf(error)) ?? [];
    values.push(valueAt(old, error.field));
    before.set(keyOf(error), values);
  }
  return errors.filter((error) => {
    const value = valueAt(object, error.field);
    return !before.get(keyOf(error))?.some((other) => jsonEqual(other, value));
  });
}

/** Returns the value at a path such as `spec.ports[0].name` or `data[a.b]`, or null. */
function valueAt(object: unknown, field: string): unknown {
  let value = object;
  for (const [, name, index] of field.matchAll(/([^.[\]]+)|\[([^\]]*)\]/g)) {
    value = (value as Record<string, unknown> | null | undefined)?.[name ?? index ?? ""];
  }
  return value ?? null;
}
