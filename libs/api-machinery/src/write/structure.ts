import type { Field, Message, Presence, Problems } from "@trireme/api";

/** The fields of a message that need structural validation. */
interface Checks {
  readonly required: readonly string[];
  readonly fields: ReadonlyMap<string, Field<unknown, Presence>>;
}

const checksByMessage = new WeakMap<Message, Checks>();

function checksOf(message: Message): Checks {
  const known = checksByMessage.get(message);
  if (known !== undefined) return known;
  const entries = Object.entries(message.fields);
  const checks = {
    required: entries
      .filter(([, f]) => f.presence === "required" && f.definition.shape !== "list")
      .map(([name]) => name),
    fields: new Map(
      entries.filter(([, { definition }]) => definition.values !== undefined || typeof definition.of !== "string"),
    ),
  };
  checksByMessage.set(message, checks);
  return checks;
}

/**
 * Validates required fields and allowed values against the schema. Empty lists count as present and are left to
 * kind-specific validation. Does not descend into the top-level field named by `skip`.
 */
export function checkStructure(schema: Message, value: object, path: string, problems: Problems, skip?: string): void {
  const object = value as Record<string, unknown>;
  const { required, fields } = checksOf(schema);
  const prefix = path === "" ? "" : `${path}.`;
  for (const name of required) {
    const given = object[name];
    if (given === undefined || (given === "" && !schema.fields[name]!.definition.explicit)) {
      problems.required(prefix + name);
    }
  }
  for (const name of Object.keys(object)) {
    const field = fields.get(name);
    if (field !== undefined && name !== skip) checkField(field, object[name], prefix + name, problems);
  }
}

function checkField({ definition }: Field<unknown, Presence>, given: unknown, path: string, problems: Problems): void {
  const { shape, of, values, explicit } = definition;
  if (values !== undefined && (given !== "" || explicit) && !values.includes(given as string)) {
    problems.notSupported(path, given, values);
  }
  if (typeof of === "string" || given === undefined) return;
  if (shape === "one") {
    checkStructure(of, given as object, path, problems);
  } else if (shape === "list") {
    for (const [index, item] of (given as object[]).entries()) {
      checkStructure(of, item, `${path}[${index}]`, problems);
    }
  } else {
    for (const [key, item] of Object.entries(given as object)) checkStructure(of, item, `${path}[${key}]`, problems);
  }
}
