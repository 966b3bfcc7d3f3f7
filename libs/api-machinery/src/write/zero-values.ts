import type { Message } from "@trireme/api";
import { ownValue } from "@trireme/base";

/**
 * Returns a copy without the values that Go's types cannot distinguish from absent fields, such as `args: []` and
 * `hostNetwork: false`.
 */
export function withoutZeroValues<T extends object>(message: Message, object: T): T {
  const result = { ...object } as Record<string, unknown>;
  for (const [name, value] of Object.entries(result)) {
    const field = ownValue(message.fields, name);
    if (field === undefined || value === undefined) continue;
    const { of, shape } = field.definition;
    const isZero =
      shape === "one"
        ? field.omits(value) || (of === "quantity" && value === "0")
        : Object.keys(value as object).length === 0;
    if (isZero && field.presence === "optional") delete result[name];
    else if (typeof of !== "string" && shape !== "map") {
      result[name] = Array.isArray(value)
        ? value.map((item: object) => withoutZeroValues(of, item))
        : withoutZeroValues(of, value as object);
    }
  }
  return result as T;
}
