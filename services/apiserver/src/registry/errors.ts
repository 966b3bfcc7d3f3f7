import { type Resource, groupResource } from "@trireme/api";
import { TriremeError } from "@trireme/base";

/** Returns the Forbidden error for an admission rejection, in Kubernetes' wording. */
export function forbidden(resource: Resource, name: string, reason: string): TriremeError {
  return new TriremeError("Forbidden", `${groupResource(resource)} "${name}" is forbidden: ${reason}`, {
    details: { name, group: resource.group, kind: resource.resource },
  });
}
