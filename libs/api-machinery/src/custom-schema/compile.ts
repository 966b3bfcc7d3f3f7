import { type FieldError, Problems } from "@trireme/api";
import { type JsonSchema, checkPatterns, checkTypes } from "./json-schema.ts";
import { unknownFields } from "./prune.ts";
import { checkRuleSources } from "./rule-problems.ts";
import { SchemaNode, valueSchemaOf } from "./schema-node.ts";
import { checkStructural } from "./structure.ts";
import { validateCustom } from "./validate.ts";

/** A schema and its validation errors. Errors are computed lazily, since stored CRDs were already validated. */
export interface CompiledSchema {
  readonly schema: SchemaNode;
  readonly problems: FieldError[];
}

/**
 * Compiles the schema of one CRD version. `path` is the field path used in errors. The result references
 * `openAPIV3Schema`, which must not be mutated. A schema with errors must not be used.
 */
export function compileSchema(openAPIV3Schema: unknown, path: string): CompiledSchema {
  const source = openAPIV3Schema as JsonSchema;
  let problems: FieldError[] | undefined;
  return {
    schema: new SchemaNode(source),
    get problems() {
      problems ??= problemsOf(source, path);
      return problems;
    },
  };
}

function problemsOf(source: JsonSchema, path: string): FieldError[] {
  const steps = schemaProblems(source, path);
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
}

/** Validates a schema, yielding between checks. Returns the errors of the first check that fails. */
export function* schemaProblems(openAPIV3Schema: unknown, path: string): Generator<void, FieldError[]> {
  const source = openAPIV3Schema as JsonSchema;
  const problems = new Problems();
  for (const check of [checkTypes, checkPatterns, checkStructural, checkRuleSources, checkDefaults]) {
    yield* check(source, path, problems) ?? [];
    if (problems.list.length > 0) break;
    yield;
  }
  return problems.list;
}

/** Reports defaults that are invalid or have unknown fields. */
function checkDefaults(schema: JsonSchema, path: string, problems: Problems): void {
  const value = schema.default;
  if (value !== undefined && value !== null) {
    if (unknownFields(schema, value).length > 0) {
      problems.invalid(`${path}.default`, value, "must not have unknown fields");
    }
    problems.merge(validateCustom(new SchemaNode(schema), value, undefined, `${path}.default`));
  }
  const values = valueSchemaOf(schema);
  if (schema.items) checkDefaults(schema.items, `${path}.items`, problems);
  if (values) checkDefaults(values, `${path}.additionalProperties`, problems);
  for (const [name, property] of Object.entries(schema.properties ?? {})) {
    checkDefaults(property, `${path}.properties[${name}]`, problems);
  }
}
