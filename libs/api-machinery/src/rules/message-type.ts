import type { Field, Message, Presence, Scalar } from "@trireme/api";
import { ownValue } from "@trireme/base";
import { BOOL, DOUBLE, DYN, INT, STRING, type Type, listOf, mapOf } from "@trireme/cel";
import { objectType } from "./object-type.ts";

/** Timestamps and bytes are strings, as in dynamically typed objects. */
const SCALARS: Readonly<Record<Scalar, Type>> = {
  string: STRING,
  bool: BOOL,
  int32: INT,
  int64: INT,
  double: DOUBLE,
  quantity: DYN,
  intOrString: DYN,
  time: STRING,
  microTime: STRING,
  bytes: STRING,
  strings: listOf(STRING),
  any: DYN,
};

/** Returns the CEL type of a built-in kind or nested message. */
export function messageType(message: Message): Type {
  return objectType((key) => {
    const field = ownValue(message.fields, key);
    return field === undefined ? undefined : fieldType(field);
  });
}

function fieldType({ definition: { of, shape } }: Field<unknown, Presence>): Type {
  const type = typeof of === "string" ? SCALARS[of] : messageType(of);
  if (shape === "one") return type;
  return shape === "list" ? listOf(type) : mapOf(STRING, type);
}
