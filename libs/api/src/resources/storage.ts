import { define } from "../define-resource.ts";
import type { Resource } from "../resource.ts";
import {
  CSIDriver,
  CSINode,
  CSIStorageCapacity,
  VolumeAttachment,
  VolumeAttributesClass,
} from "../schema/storage-drivers.ts";

const CLUSTER = { namespaced: false };

export const CSINODES = define<CSINode>(CSINode, "csinodes", CLUSTER);

/** Resources used by CSI drivers. */
export const DRIVER_RESOURCES: readonly Resource[] = [
  define<CSIDriver>(CSIDriver, "csidrivers", CLUSTER),
  CSINODES,
  define<CSIStorageCapacity>(CSIStorageCapacity, "csistoragecapacities", {}),
  define<VolumeAttachment>(VolumeAttachment, "volumeattachments", { ...CLUSTER, status: true }),
  define<VolumeAttributesClass>(VolumeAttributesClass, "volumeattributesclasses", { ...CLUSTER, shortNames: ["vac"] }),
];
