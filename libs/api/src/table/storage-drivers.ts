import type { CSIDriver, CSINode, CSIStorageCapacity, VolumeAttachment, VolumeAttributesClass } from "../kinds.ts";
import { AGE, NAME, count, flag, printer, text } from "./column.ts";

export const csiDriverPrinter = printer<CSIDriver>([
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

export const csiNodePrinter = printer<CSINode>([
  NAME,
  count("Drivers", "Number of drivers on the node.", ({ spec }: CSINode) => (spec.drivers ?? []).length),
  AGE,
]);

export const csiStorageCapacityPrinter = printer<CSIStorageCapacity>([
  NAME,
  text("StorageClassName", "Storage class.", ({ storageClassName }: CSIStorageCapacity) => storageClassName),
  text("Capacity", "Available capacity.", ({ capacity }: CSIStorageCapacity) => capacity ?? "<unset>"),
  AGE,
]);

export const volumeAttachmentPrinter = printer<VolumeAttachment>([
  NAME,
  text("Attacher", "Driver of the volume.", ({ spec }: VolumeAttachment) => spec.attacher),
  text("PV", "Attached volume.", ({ spec }: VolumeAttachment) => spec.source?.persistentVolumeName ?? ""),
  text("Node", "Node of the attachment.", ({ spec }: VolumeAttachment) => spec.nodeName),
  flag("Attached", "Whether the volume is attached.", ({ status }: VolumeAttachment) => {
    return String(status?.attached ?? false);
  }),
  AGE,
]);

export const volumeAttributesClassPrinter = printer<VolumeAttributesClass>([
  NAME,
  text("DriverName", "Driver of the class.", ({ driverName }: VolumeAttributesClass) => driverName),
  AGE,
]);
