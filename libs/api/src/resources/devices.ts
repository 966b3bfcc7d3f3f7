import { define } from "../define-resource.ts";
import type { Resource } from "../resource.ts";
import { DeviceClass, DeviceResourceClaim, ResourceClaimTemplate, ResourceSlice } from "../schema/devices.ts";

/** Resources of dynamic resource allocation. */
export const DEVICE_RESOURCES: readonly Resource[] = [
  define<DeviceClass>(DeviceClass, "deviceclasses", { namespaced: false }),
  define<DeviceResourceClaim>(DeviceResourceClaim, "resourceclaims", { status: true }),
  define<ResourceClaimTemplate>(ResourceClaimTemplate, "resourceclaimtemplates", {}),
  define<ResourceSlice>(ResourceSlice, "resourceslices", { namespaced: false }),
];
