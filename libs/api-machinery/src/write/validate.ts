import {
  type Behavior,
  CUSTOMRESOURCEDEFINITIONS,
  type FieldError,
  type KubeObject,
  MUTATINGADMISSIONPOLICIES,
  MUTATINGADMISSIONPOLICYBINDINGS,
  MUTATINGWEBHOOKCONFIGURATIONS,
  Problems,
  type Resource,
  VALIDATINGADMISSIONPOLICIES,
  VALIDATINGADMISSIONPOLICYBINDINGS,
  VALIDATINGWEBHOOKCONFIGURATIONS,
  behavior,
  behaviorOf,
  groupKind,
  validateMetadata,
  validateMetadataUpdate,
} from "@trireme/api";
import { checkSchemas, validateDefinition, validateDefinitionUpdate } from "../custom-resources/validation.ts";
import {
  validateAdmissionPolicy,
  validateAdmissionPolicyBinding,
  validateMutatingPolicy,
  validateMutatingPolicyBinding,
} from "../rules/policy-validation.ts";
import { validateWebhooks } from "../rules/webhook-validation.ts";
import { stateProblems, validateBuiltIn } from "./built-in.ts";
import { applyDefaults } from "./defaults.ts";
import { withEmptyFields } from "./empty-fields.ts";
import { newErrors } from "./ratchet.ts";
import { withoutZeroValues } from "./zero-values.ts";

/** Validation of the kinds that contain schemas or CEL expressions, which only this package compiles. */
const COMPILING: ReadonlyMap<string, Behavior> = new Map([
  behavior(CUSTOMRESOURCEDEFINITIONS, {
    validate: validateDefinition,
    validateUpdate: validateDefinitionUpdate,
    validationSteps: checkSchemas,
  }),
  behavior(VALIDATINGWEBHOOKCONFIGURATIONS, { validate: validateWebhooks }),
  behavior(MUTATINGWEBHOOKCONFIGURATIONS, { validate: validateWebhooks }),
  behavior(VALIDATINGADMISSIONPOLICIES, { validate: validateAdmissionPolicy }),
  behavior(VALIDATINGADMISSIONPOLICYBINDINGS, { validate: validateAdmissionPolicyBinding }),
  behavior(MUTATINGADMISSIONPOLICIES, { validate: validateMutatingPolicy }),
  behavior(MUTATINGADMISSIONPOLICYBINDINGS, { validate: validateMutatingPolicyBinding }),
]);

/**
 * Runs the expensive parts of validation incrementally, so that the server can handle other requests between steps.
 * {@link validateCreate} and {@link validateUpdate} reuse the results.
 */
export function validationSteps(resource: Resource, object: KubeObject): Iterable<void> {
  return validationOf(resource).validationSteps?.(object) ?? [];
}

/** Validates a new object. Defaults must already be applied. */
export function validateCreate<T extends KubeObject>(resource: Resource<T>, object: T): FieldError[] {
  if (resource.custom === undefined) return validateBuiltIn(resource, object, validationOf(resource));
  const problems = new Problems();
  validateMetadata(resource, object, problems);
  return [...problems.list, ...resource.custom.validate(object)];
}

/**
 * Validates an update from `old` to `object`, both complete and defaulted: checks the updated object and rejects
 * changes to immutable fields. Errors already present in `old` are ignored, so that a new rule does not make stored
 * objects read-only (validation ratcheting).
 */
export function validateUpdate<T extends KubeObject>(
  resource: Resource<T>,
  object: T,
  old: T,
  subresource?: string,
): FieldError[] {
  if (resource.custom !== undefined) {
    const problems = new Problems();
    validateMetadata(resource, object, problems);
    validateMetadataUpdate(object, old, problems);
    return [...problems.list, ...resource.custom.validate(object, old)];
  }
  const validation = validationOf(resource);
  const state = stateProblems(resource, object, validation);
  const problems = new Problems();
  validateMetadataUpdate(object, old, problems);
  const update = validation[subresource === "resize" ? "validateResize" : "validateUpdate"];
  validateChanges(resource, update, object, old, problems);
  if (state.list.length === 0) return problems.list;
  const before = stateProblems(resource, completed(resource, old), validation);
  return [...newErrors(object, state.list, old, before.list), ...problems.list];
}

/** Checks immutable fields. Treats zero values as unset, since Go clients add or drop them on a round trip. */
function validateChanges(
  resource: Resource,
  update: Behavior["validateUpdate"],
  object: KubeObject,
  old: KubeObject,
  problems: Problems,
): void {
  if (update === undefined) return;
  // Fast path: most updates pass without normalization, which copies both objects.
  const literal = new Problems();
  update(object, old, literal);
  if (literal.list.length === 0) return;
  const normalized = (one: KubeObject): KubeObject =>
    withoutZeroValues(resource.schema, withEmptyFields(resource, completed(resource, one)));
  update(normalized(object), normalized(old), problems);
}

/** Returns a copy with all required fields and defaults, which an object stored by an earlier release may lack. */
function completed(resource: Resource, object: KubeObject): KubeObject {
  return applyDefaults(resource, structuredClone(object));
}

function validationOf(resource: Resource): Behavior {
  return COMPILING.get(groupKind(resource)) ?? behaviorOf(resource);
}
