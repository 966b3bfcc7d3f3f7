import type { DeviceResourceClaim, ResourceClaimSpec, ResourceClaimTemplate, ResourceSlice } from "../kinds.ts";

export function defaultResourceClaim({ spec }: DeviceResourceClaim): void {
  defaultClaimSpec(spec);
}

/** A request is for one device by default. */
function defaultClaimSpec(spec: ResourceClaimSpec): void {
  for (const { exactly, firstAvailable = [] } of spec.devices?.requests ?? []) {
    for (const request of exactly === undefined ? firstAvailable : [exactly, ...firstAvailable]) {
      request.allocationMode ||= "ExactCount";
      if (request.allocationMode === "ExactCount") request.count ||= 1;
    }
  }
}

export function defaultResourceClaimTemplate({ spec }: ResourceClaimTemplate): void {
  defaultClaimSpec((spec.spec ??= {}));
}

export function defaultResourceSlice({ spec }: ResourceSlice): void {
  if (spec?.pool) spec.pool.generation ??= 0;
}
