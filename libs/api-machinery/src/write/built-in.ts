import {
  type Behavior,
  type FieldError,
  type KubeObject,
  Problems,
  type Resource,
  validateMetadata,
} from "@trireme/api";
import { checkStructure } from "./structure.ts";

/** Validates a new object of a built-in kind. Unlike `validateCreate`, it adds no CEL compiler to a bundle. */
export function validateBuiltIn(resource: Resource, object: KubeObject, behavior: Behavior): FieldError[] {
  const problems = stateProblems(resource, object, behavior);
  behavior.validateCreate?.(object, problems);
  return problems.list;
}

/** Runs the checks that apply to both create and update. */
export function stateProblems(resource: Resource, object: KubeObject, behavior: Behavior): Problems {
  const problems = new Problems();
  validateMetadata(resource, object, problems);
  // Newer components may write values to the status that this version does not support.
  checkStructure(resource.schema, object, "", problems, "status");
  behavior.validate?.(object, problems);
  return problems;
}
