import { DeviceClass, DeviceResourceClaim, ResourceClaimTemplate, ResourceSlice } from "@trireme/api";
import { type Text, text } from "./text.ts";

export const DEVICE_TEXTS: readonly Text[] = [
  text(DeviceClass, "Selectors and configuration for a class of devices. Stored, but no devices are allocated."),
  text(DeviceResourceClaim, "Request for devices, with an immutable spec. Stored, but no devices are allocated."),
  text(ResourceClaimTemplate, "Immutable template for a ResourceClaim per Pod. Stored, but no claims are created."),
  text(ResourceSlice, "Devices that a driver provides in a pool. Stored, but no devices are allocated."),
];
