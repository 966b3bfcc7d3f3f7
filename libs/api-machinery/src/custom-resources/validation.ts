import {
  type CustomResourceDefinition,
  type CustomResourceDefinitionNames,
  type CustomResourceDefinitionVersion,
  type FieldError,
  type Problems,
  SERVED_RESOURCES,
  dns1035LabelProblems,
  dnsSubdomainProblems,
  fieldsOfPath,
  immutable,
  isConditionTrue,
  parseJsonPath,
} from "@trireme/api";
import { ownValue } from "@trireme/base";
import { schemaProblems } from "../custom-schema/compile.ts";
import type { JsonSchema } from "../custom-schema/json-schema.ts";

/** Partial because required fields may be missing; structural validation reports those. */
type Version = Partial<CustomResourceDefinitionVersion>;

const COLUMN_TYPES = ["boolean", "date", "integer", "number", "string"];
const COLUMN_FORMATS = ["byte", "date", "date-time", "double", "float", "int32", "int64", "password"];
const SELECTABLE_TYPES: readonly unknown[] = ["boolean", "integer", "string"];
/** Keywords at the root of a schema that would not hold for the `status` subresource alone. */
const NOT_WITH_STATUS = [
  "allOf",
  "anyOf",
  "oneOf",
  "not",
  "default",
  "enum",
  "minProperties",
  "maxProperties",
  "x-kubernetes-embedded-resource",
  "x-kubernetes-int-or-string",
  "x-kubernetes-map-type",
];
const MAX_SELECTABLE_FIELDS = 8;
const APPROVAL = "api-approved.kubernetes.io";
const BUILT_IN_GROUPS: ReadonlySet<string> = new Set(SERVED_RESOURCES.map(({ group }) => group));

export function validateDefinition({ metadata, spec, status }: CustomResourceDefinition, problems: Problems): void {
  if (spec?.names === undefined || !Array.isArray(spec.versions)) return;
  const { names, versions, conversion } = spec;
  const group = (spec.group as string | undefined) ?? "";
  const expected = `${names.plural}.${group}`;
  if (metadata.name !== expected) {
    problems.invalid("metadata.name", metadata.name, `must be spec.names.plural+"."+spec.group`);
  }
  validateGroup(group, metadata.annotations, problems);
  validateNames(names, problems);
  if (spec.preserveUnknownFields === true) {
    const instead = "set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead";
    problems.invalid("spec.preserveUnknownFields", true, `cannot set to true, ${instead}`);
  }
  const seen = new Set<string>();
  for (const [index, version] of versions.entries()) {
    if (seen.has(version.name)) problems.invalid("spec.versions", version.name, "must contain unique version names");
    seen.add(version.name);
    validateVersion(version, `spec.versions[${index}]`, problems);
  }
  if (versions.filter(({ storage }) => storage).length !== 1) {
    problems.invalid("spec.versions", [...seen], "must have exactly one version marked as storage version");
  }
  if (conversion?.strategy === "Webhook" && conversion.webhook === undefined) {
    problems.required("spec.conversion.webhook", "required when strategy is set to Webhook");
  }
  if (conversion?.strategy === "None" && conversion.webhook !== undefined) {
    problems.forbidden("spec.conversion.webhook", "should not be set when strategy is not set to Webhook");
  }
  for (const [index, stored] of (status?.storedVersions ?? []).entries()) {
    if (seen.has(stored)) continue;
    const why = `${stored} was previously a storage version, and must remain in spec.versions until a storage migration ensures no data remains persisted in ${stored} and removes ${stored} from status.storedVersions`;
    problems.invalid(`status.storedVersions[${index}]`, stored, `missing from spec.versions; ${why}`);
  }
}

function validateGroup(group: string, annotations: Record<string, string> | undefined, problems: Problems): void {
  problems.each("spec.group", group, dnsSubdomainProblems(group));
  if (!group.includes(".")) problems.invalid("spec.group", group, "should be a domain with at least one dot");
  else if (BUILT_IN_GROUPS.has(group))
    problems.invalid("spec.group", group, "the group is reserved for built-in resources");
  const isProtected = /(?:^|\.)(?:k8s|kubernetes)\.io$/.test(group);
  if (isProtected && !annotations?.[APPROVAL]) {
    const detail = `protected groups must have approval annotation "${APPROVAL}", see https://github.com/kubernetes/enhancements/pull/1111`;
    problems.required(`metadata.annotations[${APPROVAL}]`, detail);
  }
}

function validateNames(names: Partial<CustomResourceDefinitionNames>, problems: Problems): void {
  const { plural = "", singular = "", kind = "", listKind = "", shortNames = [], categories = [] } = names;
  const check = (field: string, name: string): void => {
    problems.each(`spec.names.${field}`, name, dns1035LabelProblems(name));
  };
  if (plural) check("plural", plural);
  if (singular) check("singular", singular);
  for (const [field, name] of Object.entries({ kind, listKind })) {
    const wrong = name === "" ? [] : dns1035LabelProblems(name.toLowerCase());
    for (const one of wrong)
      problems.invalid(`spec.names.${field}`, name, `may have mixed case, but should otherwise match: ${one}`);
  }
  if (kind !== "" && kind === listKind) {
    problems.invalid("spec.names.listKind", listKind, "kind and listKind may not be the same");
  }
  for (const [index, name] of shortNames.entries()) check(`shortNames[${index}]`, name);
  for (const [index, name] of categories.entries()) check(`categories[${index}]`, name);
}

function validateVersion(version: Version, path: string, problems: Problems): void {
  const { name = "", schema, subresources, additionalPrinterColumns = [], selectableFields = [] } = version;
  if (name) problems.each(`${path}.name`, name, dns1035LabelProblems(name));
  if (version.deprecationWarning !== undefined && version.deprecated !== true) {
    problems.invalid(
      `${path}.deprecationWarning`,
      version.deprecationWarning,
      "can only be set for deprecated versions",
    );
  }
  if (schema?.openAPIV3Schema === undefined) {
    problems.required(`${path}.schema.openAPIV3Schema`, "schemas are required");
  } else {
    problems.list.push(...schemaErrors(schema.openAPIV3Schema, `${path}.schema.openAPIV3Schema`));
  }
  const root: JsonSchema = schema?.openAPIV3Schema ?? {};
  for (const keyword of subresources?.status === undefined ? [] : NOT_WITH_STATUS) {
    const value = root[keyword as keyof JsonSchema] ?? false;
    if (value === false || (Array.isArray(value) && value.length === 0)) continue;
    const detail = `${keyword} is not allowed at the root of the schema if the status subresource is enabled`;
    problems.forbidden(`${path}.schema.openAPIV3Schema`, detail);
  }
  const scale = subresources?.scale;
  if (scale !== undefined) {
    validateScalePath(scale.specReplicasPath, "spec", `${path}.subresources.scale.specReplicasPath`, problems);
    validateScalePath(scale.statusReplicasPath, "status", `${path}.subresources.scale.statusReplicasPath`, problems);
    if (scale.labelSelectorPath) {
      const at = `${path}.subresources.scale.labelSelectorPath`;
      validateScalePath(scale.labelSelectorPath, undefined, at, problems);
    }
  }
  for (const [index, { type, format, jsonPath }] of additionalPrinterColumns.entries()) {
    const at = `${path}.additionalPrinterColumns[${index}]`;
    if (type && !COLUMN_TYPES.includes(type)) problems.notSupported(`${at}.type`, type, COLUMN_TYPES);
    if (format && !COLUMN_FORMATS.includes(format)) problems.notSupported(`${at}.format`, format, COLUMN_FORMATS);
    if (jsonPath && !jsonPath.startsWith(".") && parseJsonPath(jsonPath) === undefined) {
      problems.invalid(`${at}.jsonPath`, jsonPath, "must be a simple json path, such as .spec.replicas");
    }
  }
  if (selectableFields.length > MAX_SELECTABLE_FIELDS) {
    problems.tooMany(`${path}.selectableFields`, selectableFields.length, MAX_SELECTABLE_FIELDS);
  }
  const selectable = new Set<string>();
  for (const [index, { jsonPath }] of selectableFields.entries()) {
    const at = `${path}.selectableFields[${index}].jsonPath`;
    const fields = fieldsOfPath(parseJsonPath(jsonPath ?? ""));
    if (fields === undefined) problems.invalid(at, jsonPath, "must be a simple json path to a field of the schema");
    else if (fields[0] === "metadata") problems.invalid(at, jsonPath, "must not point to fields in metadata");
    else if (!SELECTABLE_TYPES.includes(schemaAt(root, fields)?.type)) {
      problems.invalid(at, jsonPath, "must point to a field of type string, boolean or integer");
    }
    if (selectable.has(jsonPath)) problems.duplicate(at, jsonPath);
    selectable.add(jsonPath);
  }
}

function schemaAt(root: JsonSchema, fields: readonly string[]): JsonSchema | undefined {
  let schema: JsonSchema | undefined = root;
  for (const field of fields) {
    const others: JsonSchema["additionalProperties"] = schema?.additionalProperties;
    schema = ownValue(schema?.properties ?? {}, field) ?? (typeof others === "object" ? others : undefined);
  }
  return schema;
}

function validateScalePath(jsonPath: string, root: string | undefined, at: string, problems: Problems): void {
  if (!jsonPath) return;
  const fields = fieldsOfPath(parseJsonPath(jsonPath));
  if (fields !== undefined && (root === undefined ? ["spec", "status"].includes(fields[0]!) : fields[0] === root))
    return;
  problems.invalid(at, jsonPath, `should be a json path under .${root ?? "spec or .status"}`);
}

/** Caches validation errors per schema, since status updates would otherwise revalidate the same schema. */
const knownErrors = new WeakMap<object, readonly FieldError[]>();

function schemaErrors(schema: object, path: string): readonly FieldError[] {
  for (const _ of checkSchema(schema, path));
  return knownErrors.get(schema)!;
}

function* checkSchema(schema: object, path: string): Generator<void> {
  if (!knownErrors.has(schema)) knownErrors.set(schema, yield* schemaProblems(schema, path));
}

/** Validates a CRD's schemas incrementally and caches the results for {@link validateDefinition}. */
export function* checkSchemas({ spec }: CustomResourceDefinition): Generator<void> {
  if (!Array.isArray(spec?.versions)) return;
  for (const [index, { schema }] of spec.versions.entries()) {
    if (schema?.openAPIV3Schema !== undefined) yield* checkSchema(schema.openAPIV3Schema, schemaPath(index));
  }
}

const schemaPath = (index: number): string => `spec.versions[${index}].schema.openAPIV3Schema`;

export function validateDefinitionUpdate(
  { spec }: CustomResourceDefinition,
  { spec: old, status }: CustomResourceDefinition,
  problems: Problems,
): void {
  immutable("spec.group", spec.group, old.group, problems);
  if (!isConditionTrue(status, "Established")) return;
  immutable("spec.scope", spec.scope, old.scope, problems);
  immutable("spec.names.kind", spec.names.kind, old.names.kind, problems);
  immutable("spec.names.plural", spec.names.plural, old.names.plural, problems);
}
