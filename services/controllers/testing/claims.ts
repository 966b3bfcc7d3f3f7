import type { PersistentVolumeClaim, ReplaceRequest } from "@trireme/api";

/** Returns the claim as the apiserver stores it with this request. One without an id is withdrawn. */
export function withRequest(claim: PersistentVolumeClaim, request?: ReplaceRequest): PersistentVolumeClaim {
  const { replace: _, ...spec } = claim.spec;
  return { ...claim, spec: request?.id ? { ...spec, replace: request } : spec };
}

/** Returns the result of an update, which keeps the request if it omits it. */
export function updatedClaim(stored: PersistentVolumeClaim, written: PersistentVolumeClaim): PersistentVolumeClaim {
  return withRequest(written, written.spec.replace ?? stored.spec.replace);
}
