import { type Resource, define } from "../../schema/resource.ts";
import { DeviceClass, DeviceResourceClaim, ResourceClaimTemplate, ResourceSlice } from "./schema.ts";

export const DEVICECLASSES = define<DeviceClass>(DeviceClass, "deviceclasses", { namespaced: false });
export const RESOURCECLAIMS = define<DeviceResourceClaim>(DeviceResourceClaim, "resourceclaims", { status: true });
export const RESOURCECLAIMTEMPLATES = define<ResourceClaimTemplate>(
  ResourceClaimTemplate,
  "resourceclaimtemplates",
  {},
);
export const RESOURCESLICES = define<ResourceSlice>(ResourceSlice, "resourceslices", { namespaced: false });

export const RESOURCE_RESOURCES: readonly Resource[] = [
  DEVICECLASSES,
  RESOURCECLAIMS,
  RESOURCECLAIMTEMPLATES,
  RESOURCESLICES,
];
