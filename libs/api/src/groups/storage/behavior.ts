import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, count, flag, printer, text } from "../../behavior/column.ts";
import { immutable, validateSelector } from "../../behavior/metadata.ts";
import type { Problems } from "../../values/field-error.ts";
import { jsonEqual } from "../../values/json.ts";
import { dnsSubdomainProblems, qualifiedNameProblems } from "../../values/names.ts";
import { parseQuantity } from "../../values/quantity.ts";
import { DRIVER_NAME_LENGTH, validateDriverName } from "../core/volumes/driver-validation.ts";
import { isDefaultClass } from "./default-class.ts";
import {
  CSIDRIVERS,
  CSINODES,
  CSISTORAGECAPACITIES,
  STORAGECLASSES,
  VOLUMEATTACHMENTS,
  VOLUMEATTRIBUTESCLASSES,
} from "./resources.ts";
import type {
  CSIDriver,
  CSINode,
  CSIStorageCapacity,
  StorageClass,
  VolumeAttachment,
  VolumeAttributesClass,
} from "./schema.ts";

/** Equivalent to SetDefaults_StorageClass in Kubernetes. */
function defaultStorageClass(storageClass: StorageClass): void {
  storageClass.reclaimPolicy ??= "Delete";
  storageClass.volumeBindingMode ??= "Immediate";
}

/** Equivalent to SetDefaults_CSIDriver in Kubernetes. */
function defaultCsiDriver({ spec }: CSIDriver): void {
  if (!spec) return;
  spec.attachRequired ??= true;
  spec.podInfoOnMount ??= false;
  spec.storageCapacity ??= false;
  spec.requiresRepublish ??= false;
  spec.seLinuxMount ??= false;
  spec.fsGroupPolicy ??= "ReadWriteOnceWithFSType";
  if (!spec.volumeLifecycleModes?.length) spec.volumeLifecycleModes = ["Persistent"];
}

function validateStorageClass(storageClass: StorageClass, problems: Problems): void {
  const { provisioner, parameters } = storageClass;
  if (provisioner) problems.each("provisioner", provisioner, qualifiedNameProblems(provisioner.toLowerCase()));
  if (Object.hasOwn(parameters ?? {}, "")) problems.invalid("parameters", "", "field can not be empty.");
  for (const [index, { matchLabelExpressions = [] }] of (storageClass.allowedTopologies ?? []).entries()) {
    if (matchLabelExpressions.length === 0) problems.required(`allowedTopologies[${index}].matchLabelExpressions`);
    for (const [i, { key, values }] of matchLabelExpressions.entries()) {
      const at = `allowedTopologies[${index}].matchLabelExpressions[${i}]`;
      if (key) problems.each(`${at}.key`, key, qualifiedNameProblems(key));
      if (values.length === 0) problems.required(`${at}.values`);
    }
  }
}

function validateStorageClassUpdate(storageClass: StorageClass, old: StorageClass, problems: Problems): void {
  for (const key of ["parameters", "provisioner", "reclaimPolicy"] as const) {
    if (!jsonEqual(storageClass[key] ?? null, old[key] ?? null)) {
      problems.forbidden(key, `updates to ${key} are forbidden.`);
    }
  }
  immutable("volumeBindingMode", storageClass.volumeBindingMode, old.volumeBindingMode, problems);
}

const LIFECYCLE_MODES = ["Ephemeral", "Persistent"];

const NODE_ID_LENGTH = 256;
/** Minimum token lifetime, the same as for ServiceAccount tokens. */
const MIN_TOKEN_SECONDS = 600;

function validateCsiDriver({ metadata, spec }: CSIDriver, problems: Problems): void {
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

function validateCsiDriverUpdate({ spec }: CSIDriver, { spec: old }: CSIDriver, problems: Problems): void {
  for (const key of ["attachRequired", "volumeLifecycleModes"] as const) {
    immutable(`spec.${key}`, spec[key], old[key], problems);
  }
}

function validateCsiNode({ spec }: CSINode, problems: Problems): void {
  const names = new Set<string>();
  for (const [index, { name, nodeID, topologyKeys = [], allocatable }] of (spec?.drivers ?? []).entries()) {
    const at = `spec.drivers[${index}]`;
    validateDriverName(name, `${at}.name`, problems);
    if (names.has(name)) problems.duplicate(`${at}.name`, name);
    names.add(name);
    if (nodeID?.length > NODE_ID_LENGTH) problems.invalid(`${at}.nodeID`, nodeID, "must be 256 characters or less");
    for (const key of topologyKeys) problems.each(`${at}.topologyKeys`, key, qualifiedNameProblems(key));
    const { count = 0 } = allocatable ?? {};
    if (count < 0) problems.invalid(`${at}.allocatable.count`, count, "must be greater than or equal to 0");
  }
}

/** Rejects changes to an existing driver entry, except to its volume limit. */
function validateCsiNodeUpdate({ spec }: CSINode, { spec: old }: CSINode, problems: Problems): void {
  const before = new Map((old.drivers ?? []).map((driver) => [driver.name, driver]));
  for (const [index, driver] of (spec.drivers ?? []).entries()) {
    const [next, was] = [driver, before.get(driver.name) ?? driver].map((one) => ({ ...one, allocatable: {} }));
    immutable(`spec.drivers[${index}]`, next, was, problems);
  }
}

function validateCsiStorageCapacity(capacity: CSIStorageCapacity, problems: Problems): void {
  const { nodeTopology, storageClassName } = capacity;
  if (nodeTopology !== undefined) validateSelector(nodeTopology, "nodeTopology", problems);
  if (storageClassName) problems.each("storageClassName", storageClassName, dnsSubdomainProblems(storageClassName));
  const size = capacity.capacity;
  if (size !== undefined && parseQuantity(size).nanos < 0n) {
    problems.invalid("capacity", size, "must be greater than or equal to 0");
  }
}

function validateCsiStorageCapacityUpdate(next: CSIStorageCapacity, old: CSIStorageCapacity, problems: Problems): void {
  for (const key of ["nodeTopology", "storageClassName"] as const) immutable(key, next[key], old[key], problems);
}

function validateVolumeAttachment({ spec }: VolumeAttachment, problems: Problems): void {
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

function validateVolumeAttachmentUpdate(next: VolumeAttachment, old: VolumeAttachment, to: Problems): void {
  immutable("spec", next.spec, old.spec, to);
}

function validateVolumeAttributesClass(
  { driverName, parameters = {} }: VolumeAttributesClass,
  problems: Problems,
): void {
  validateDriverName(driverName, "driverName", problems);
  const keys = Object.keys(parameters);
  if (keys.length === 0) problems.required("parameters", "must contain at least one key/value pair");
  if (keys.includes("")) problems.invalid("parameters", "", "field can not be empty.");
}

function validateVolumeAttributesClassUpdate(
  next: VolumeAttributesClass,
  old: VolumeAttributesClass,
  problems: Problems,
): void {
  for (const key of ["driverName", "parameters"] as const) {
    if (!jsonEqual(next[key] ?? null, old[key] ?? null)) problems.forbidden(key, `updates to ${key} are forbidden.`);
  }
}

const storageClassPrinter = printer<StorageClass>([
  {
    ...NAME,
    cell: (object) => `${object.metadata.name}${isDefaultClass(object as StorageClass) ? " (default)" : ""}`,
  },
  text("Provisioner", "Provisioner of the class.", ({ provisioner }: StorageClass) => provisioner),
  text("ReclaimPolicy", "Reclaim policy of the volumes.", ({ reclaimPolicy }: StorageClass) => {
    return reclaimPolicy ?? "Delete";
  }),
  text("VolumeBindingMode", "Time at which claims are bound.", ({ volumeBindingMode }: StorageClass) => {
    return volumeBindingMode ?? "Immediate";
  }),
  text("AllowVolumeExpansion", "Whether claims can be expanded.", ({ allowVolumeExpansion }: StorageClass) => {
    return String(allowVolumeExpansion ?? false);
  }),
  AGE,
]);

const csiDriverPrinter = printer<CSIDriver>([
  NAME,
  flag("AttachRequired", "Whether volumes must be attached.", ({ spec }: CSIDriver) => {
    return String(spec.attachRequired ?? true);
  }),
  flag("PodInfoOnMount", "Whether the driver receives properties of the Pod.", ({ spec }: CSIDriver) => {
    return String(spec.podInfoOnMount ?? false);
  }),
  flag("StorageCapacity", "Whether the driver reports capacity.", ({ spec }: CSIDriver) => {
    return String(spec.storageCapacity ?? false);
  }),
  text("TokenRequests", "Audiences of tokens for the driver.", ({ spec: { tokenRequests = [] } }: CSIDriver) => {
    return tokenRequests.length === 0 ? "<unset>" : tokenRequests.map(({ audience }) => audience).join(",");
  }),
  flag("RequiresRepublish", "Whether volumes are published periodically.", ({ spec }: CSIDriver) => {
    return String(spec.requiresRepublish ?? false);
  }),
  text("Modes", "Supported volumes.", ({ spec }: CSIDriver) => (spec.volumeLifecycleModes ?? []).join(",")),
  AGE,
]);

const csiNodePrinter = printer<CSINode>([
  NAME,
  count("Drivers", "Number of drivers on the node.", ({ spec }: CSINode) => (spec.drivers ?? []).length),
  AGE,
]);

const csiStorageCapacityPrinter = printer<CSIStorageCapacity>([
  NAME,
  text("StorageClassName", "Storage class.", ({ storageClassName }: CSIStorageCapacity) => storageClassName),
  text("Capacity", "Available capacity.", ({ capacity }: CSIStorageCapacity) => capacity ?? "<unset>"),
  AGE,
]);

const volumeAttachmentPrinter = printer<VolumeAttachment>([
  NAME,
  text("Attacher", "Driver of the volume.", ({ spec }: VolumeAttachment) => spec.attacher),
  text("PV", "Attached volume.", ({ spec }: VolumeAttachment) => spec.source?.persistentVolumeName ?? ""),
  text("Node", "Node of the attachment.", ({ spec }: VolumeAttachment) => spec.nodeName),
  flag("Attached", "Whether the volume is attached.", ({ status }: VolumeAttachment) => {
    return String(status?.attached ?? false);
  }),
  AGE,
]);

const volumeAttributesClassPrinter = printer<VolumeAttributesClass>([
  NAME,
  text("DriverName", "Driver of the class.", ({ driverName }: VolumeAttributesClass) => driverName),
  AGE,
]);

export const STORAGE_BEHAVIORS = [
  behavior(STORAGECLASSES, {
    defaults: defaultStorageClass,
    validate: validateStorageClass,
    validateUpdate: validateStorageClassUpdate,
    printer: storageClassPrinter,
  }),
  behavior(CSIDRIVERS, {
    defaults: defaultCsiDriver,
    validate: validateCsiDriver,
    validateUpdate: validateCsiDriverUpdate,
    printer: csiDriverPrinter,
  }),
  behavior(CSINODES, { validate: validateCsiNode, validateUpdate: validateCsiNodeUpdate, printer: csiNodePrinter }),
  behavior(CSISTORAGECAPACITIES, {
    validate: validateCsiStorageCapacity,
    validateUpdate: validateCsiStorageCapacityUpdate,
    printer: csiStorageCapacityPrinter,
  }),
  behavior(VOLUMEATTACHMENTS, {
    validate: validateVolumeAttachment,
    validateUpdate: validateVolumeAttachmentUpdate,
    printer: volumeAttachmentPrinter,
  }),
  behavior(VOLUMEATTRIBUTESCLASSES, {
    validate: validateVolumeAttributesClass,
    validateUpdate: validateVolumeAttributesClassUpdate,
    printer: volumeAttributesClassPrinter,
  }),
];
