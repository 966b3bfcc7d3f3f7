import { type KubeObject, type Resource, behaviorOf } from "@trireme/api";

/** Warnings are sent in headers, which clients limit. */
const MAX_WARNINGS = 20;

/** Returns Kubernetes' warnings about deprecated fields and likely mistakes in a valid object that is being written. */
export function warningsFor(resource: Resource, object: KubeObject, old?: KubeObject): string[] {
  const warnings: string[] = [];
  for (const warning of behaviorOf(resource).warnings?.(object, old) ?? []) {
    if (warnings.push(warning) === MAX_WARNINGS) break;
  }
  return warnings;
}
