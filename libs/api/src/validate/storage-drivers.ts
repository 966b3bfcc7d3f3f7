import type { CSIDriver, CSINode, CSIStorageCapacity, VolumeAttachment, VolumeAttributesClass } from "../kinds.ts";
import { jsonEqual } from "../patch/value.ts";
import { parseQuantity } from "../quantity.ts";
import type { Problems } from "./field-error.ts";
import { immutable, validateSelector } from "./metadata.ts";
import { dnsSubdomainProblems, qualifiedNameProblems } from "./names.ts";

const LIFECYCLE_MODES = ["Ephemeral", "Persistent"];
/** Limits from the CSI specification. */
const DRIVER_NAME_LENGTH = 63;
const NODE_ID_LENGTH = 192;
/** Minimum token lifetime, the same as for ServiceAccount tokens. */
const MIN_TOKEN_SECONDS = 600;

export function validateDriverName(name: string | undefined, path: string, problems: Problems): void {
  if (!name) return;
  if (name.length > DRIVER_NAME_LENGTH) problems.tooLong(path, DRIVER_NAME_LENGTH);
  problems.each(path, name, dnsSubdomainProblems(name.toLowerCase()));
}

export function validateCsiDriver({ metadata, spec }: CSIDriver, problems: Problems): void {
  if (metadata.name?.length > DRIVER_NAME_LENGTH) problems.tooLong("metadata.name", DRIVER_NAME_LENGTH);
  for (const mode of spec?.volumeLifecycleModes ?? []) {
    if (!LIFECYCLE_MODES.includes(mode)) problems.notSupported("spec.volumeLifecycleModes", mode, LIFECYCLE_MODES);
  }
  const audiences = new Set<string>();
  for (const [index, { audience, expirationSeconds }] of (spec?.tokenRequests ?? []).entries()) {
    const at = `spec.tokenRequests[${index}]`;
    if (audiences.has(audience)) problems.duplicate(`${at}.audience`, audience);
    audiences.add(audience);
    if (expirationSeconds !== undefined && expirationSeconds < MIN_TOKEN_SECONDS) {
      problems.invalid(`${at}.expirationSeconds`, expirationSeconds, "may not specify a duration less than 10 minutes");
    }
  }
}

export function validateCsiDriverUpdate({ spec }: CSIDriver, { spec: old }: CSIDriver, problems: Problems): void {
  for (const key of ["attachRequired", "volumeLifecycleModes"] as const) {
    immutable(`spec.${key}`, spec[key], old[key], problems);
  }
}

export function validateCsiNode({ spec }: CSINode, problems: Problems): void {
  const names = new Set<string>();
  for (const [index, { name, nodeID, topologyKeys = [], allocatable }] of (spec?.drivers ?? []).entries()) {
    const at = `spec.drivers[${index}]`;
    validateDriverName(name, `${at}.name`, problems);
    if (names.has(name)) problems.duplicate(`${at}.name`, name);
    names.add(name);
    if (nodeID?.length > NODE_ID_LENGTH) problems.invalid(`${at}.nodeID`, nodeID, "must be 192 characters or less");
    for (const key of topologyKeys) problems.each(`${at}.topologyKeys`, key, qualifiedNameProblems(key));
    const { count = 0 } = allocatable ?? {};
    if (count < 0) problems.invalid(`${at}.allocatable.count`, count, "must be greater than or equal to 0");
  }
}

/** Rejects changes to an existing driver entry. Entries can only be added or removed. */
export function validateCsiNodeUpdate({ spec }: CSINode, { spec: old }: CSINode, problems: Problems): void {
  const before = new Map((old.drivers ?? []).map((driver) => [driver.name, driver]));
  for (const [index, driver] of (spec.drivers ?? []).entries()) {
    immutable(`spec.drivers[${index}]`, driver, before.get(driver.name) ?? driver, problems);
  }
}

export function validateCsiStorageCapacity(capacity: CSIStorageCapacity, problems: Problems): void {
  const { nodeTopology, storageClassName } = capacity;
  if (nodeTopology !== undefined) validateSelector(nodeTopology, "nodeTopology", problems);
  if (storageClassName) problems.each("storageClassName", storageClassName, dnsSubdomainProblems(storageClassName));
  const size = capacity.capacity;
  if (size !== undefined && parseQuantity(size).nanos < 0n) {
    problems.invalid("capacity", size, "must be greater than or equal to 0");
  }
}

export function validateCsiStorageCapacityUpdate(
  next: CSIStorageCapacity,
  old: CSIStorageCapacity,
  problems: Problems,
): void {
  for (const key of ["nodeTopology", "storageClassName"] as const) immutable(key, next[key], old[key], problems);
}

export function validateVolumeAttachment({ spec }: VolumeAttachment, problems: Problems): void {
  validateDriverName(spec?.attacher, "spec.attacher", problems);
  const { persistentVolumeName, inlineVolumeSpec } = spec?.source ?? {};
  const names = { nodeName: spec.nodeName, "source.persistentVolumeName": persistentVolumeName };
  for (const [key, name] of Object.entries(names)) {
    if (name !== undefined) problems.each(`spec.${key}`, name, dnsSubdomainProblems(name));
  }
  if (spec?.source !== undefined && (persistentVolumeName === undefined) === (inlineVolumeSpec === undefined)) {
    const message = "must specify exactly one of inlineVolumeSpec and persistentVolumeName";
    problems.invalid("spec.source", spec.source, message);
  }
}

export function validateVolumeAttachmentUpdate(next: VolumeAttachment, old: VolumeAttachment, to: Problems): void {
  immutable("spec", next.spec, old.spec, to);
}

export function validateVolumeAttributesClass(
  { driverName, parameters = {} }: VolumeAttributesClass,
  problems: Problems,
): void {
  validateDriverName(driverName, "driverName", problems);
  const keys = Object.keys(parameters);
  if (keys.length === 0) problems.required("parameters", "must contain at least one key/value pair");
  if (keys.includes("")) problems.invalid("parameters", "", "field can not be empty.");
}

export function validateVolumeAttributesClassUpdate(
  next: VolumeAttributesClass,
  old: VolumeAttributesClass,
  problems: Problems,
): void {
  for (const key of ["driverName", "parameters"] as const) {
    if (!jsonEqual(next[key] ?? null, old[key] ?? null)) problems.forbidden(key, `updates to ${key} are forbidden.`);
  }
}
