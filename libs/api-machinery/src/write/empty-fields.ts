import type { Field, KubeObject, Message, Presence, Resource } from "@trireme/api";

/**
 * Fills in the zero-valued fields that Kubernetes always serializes, such as container `resources`, `status`, and
 * required scalar status fields. Typed clients reject objects that lack them.
 */
export function withEmptyFields<T extends KubeObject>(resource: Pick<Resource, "schema">, object: T): T {
  return complete(resource.schema, object as unknown as Value, false) as unknown as T;
}

type Value = Readonly<Record<string, unknown>>;
type AnyField = Field<unknown, Presence>;

/** Adds missing empty fields recursively. Copy-on-write, since parts of the object may be shared. */
function complete(message: Message, value: Value, isStatus: boolean): Value {
  let copy: Record<string, unknown> | undefined;
  for (const [name, field] of fieldsToComplete(message)) {
    const given = value[name];
    const isWithin = isStatus || name === "status";
    const next = given === undefined ? emptyValue(message, name, field, isWithin) : completed(field, given, isWithin);
    if (next !== given) (copy ??= { ...value })[name] = next;
  }
  return copy ?? value;
}

/** Returns the zero value to emit for a missing field, or undefined to omit the field. */
function emptyValue(message: Message, name: string, field: AnyField, isStatus: boolean): unknown {
  const { of, shape } = field.definition;
  // Fill in required fields only in status. Elsewhere, validation rejects the object if they are missing.
  const isKept = isNeverOmitted(message, name, field) || (isStatus && field.presence === "required");
  if (!isKept) return undefined;
  if (shape === "list") return [];
  return typeof of === "string" ? ZEROS[of] : complete(of, {}, isStatus);
}

const ZEROS: Readonly<Record<string, unknown>> = { string: "", bool: false, int32: 0, int64: 0 };

function completed({ definition: { of, shape } }: AnyField, given: unknown, isStatus: boolean): unknown {
  if (typeof of === "string" || shape === "map") return given;
  if (shape === "one") return complete(of, given as Value, isStatus);
  const list = given as readonly Value[];
  const next = list.map((item) => complete(of, item, isStatus));
  return next.some((item, i) => item !== list[i]) ? next : given;
}

/** Whether Go always serializes the field. This includes `spec` and `status`, which are non-pointer structs. */
function isNeverOmitted(message: Message, name: string, { definition }: AnyField): boolean {
  return definition.neverOmitted || (message.kind !== undefined && (name === "spec" || name === "status"));
}

const known = new WeakMap<Message, readonly (readonly [string, AnyField])[]>();

/** Returns the fields that may need a zero value filled in, either directly or in a nested field. */
function fieldsToComplete(message: Message): readonly (readonly [string, AnyField])[] {
  const found = known.get(message);
  if (found !== undefined) return found;
  // This placeholder prevents infinite recursion on self-referential messages.
  known.set(message, []);
  const fields = Object.entries(message.fields).filter(([name, field]) => {
    const { of } = field.definition;
    if (field.presence === "required" || isNeverOmitted(message, name, field)) return true;
    return typeof of !== "string" && fieldsToComplete(of).length > 0;
  });
  known.set(message, fields);
  return fields;
}
