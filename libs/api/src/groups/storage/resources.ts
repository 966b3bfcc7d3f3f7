import { type Resource, define } from "../../schema/resource.ts";
import {
  CSIDriver,
  CSINode,
  CSIStorageCapacity,
  StorageClass,
  VolumeAttachment,
  VolumeAttributesClass,
} from "./schema.ts";

export const STORAGECLASSES = define<StorageClass>(StorageClass, "storageclasses", {
  namespaced: false,
  shortNames: ["sc"],
});

export const CSINODES = define<CSINode>(CSINode, "csinodes", { namespaced: false });

export const CSIDRIVERS = define<CSIDriver>(CSIDriver, "csidrivers", { namespaced: false });
export const CSISTORAGECAPACITIES = define<CSIStorageCapacity>(CSIStorageCapacity, "csistoragecapacities");
export const VOLUMEATTACHMENTS = define<VolumeAttachment>(VolumeAttachment, "volumeattachments", {
  namespaced: false,
  status: true,
});
export const VOLUMEATTRIBUTESCLASSES = define<VolumeAttributesClass>(VolumeAttributesClass, "volumeattributesclasses", {
  namespaced: false,
  shortNames: ["vac"],
});

export const STORAGE_RESOURCES: readonly Resource[] = [
  STORAGECLASSES,
  CSIDRIVERS,
  CSINODES,
  CSISTORAGECAPACITIES,
  VOLUMEATTACHMENTS,
  VOLUMEATTRIBUTESCLASSES,
];
