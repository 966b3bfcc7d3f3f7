import { type Resource, groupResource } from "@trireme/api";
import { type ErrorReason, TriremeError } from "@trireme/base";

/** Returns the Forbidden error for an admission rejection, in Kubernetes' wording. */
export function forbidden(
  resource: Resource,
  name: string,
  message: string,
  { reason, fix }: { reason?: ErrorReason; fix?: string | undefined } = {},
): TriremeError {
  return new TriremeError("Forbidden", `${groupResource(resource)} "${name}" is forbidden: ${message}`, {
    details: { name, group: resource.group, kind: resource.resource, ...(reason && { causes: [{ reason, message }] }) },
    fix,
  });
}
