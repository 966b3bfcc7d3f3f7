import type { Field, Message, Presence } from "@trireme/api";

type Value = Record<string, unknown>;

const ZEROS: Readonly<Value> = { string: "", bytes: "", bool: false, int32: 0, int64: 0, intOrString: 0 };

/**
 * Sets each missing field that is not optional to its zero value, in place, as decoding into a Go struct does. The
 * object then has its declared type, so defaults, admission and validation cannot fail on a missing field.
 *
 * Skips `status`, and messages that are pointers in Go (`explicit()`), for which validation reports the absence.
 */
export function fillRequiredFields(message: Message, object: object): void {
  const value = object as Value;
  for (const [name, field] of fieldsOf(message)) {
    const { of, shape } = field.definition;
    const given = value[name] ?? zeroOf(field);
    if (given === undefined) continue;
    value[name] = given;
    if (typeof of === "string") continue;
    for (const item of shape === "one" ? [given] : Object.values(given as object))
      fillRequiredFields(of, item as object);
  }
}

function zeroOf({ presence, definition: { of, shape, explicit } }: Field<unknown, Presence>): unknown {
  if (presence === "optional") return undefined;
  if (shape !== "one") return shape === "list" ? [] : {};
  if (typeof of === "string") return presence === "required" ? ZEROS[of] : undefined;
  return explicit ? undefined : {};
}

const known = new WeakMap<Message, readonly (readonly [string, Field<unknown, Presence>])[]>();

function fieldsOf(message: Message): readonly (readonly [string, Field<unknown, Presence>])[] {
  let fields = known.get(message);
  if (fields === undefined) {
    fields = Object.entries(message.fields).filter(([name, { presence, definition }]) => {
      if (name === "status" && message.kind !== undefined) return false;
      return presence !== "optional" || typeof definition.of !== "string";
    });
    known.set(message, fields);
  }
  return fields;
}
