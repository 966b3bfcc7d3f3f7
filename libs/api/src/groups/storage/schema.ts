/** StorageClasses and the kinds that CSI drivers use. */
import {
  type Infer,
  bool,
  int32,
  int64,
  list,
  map,
  packageOf,
  quantity,
  ref,
  str,
  time,
} from "../../schema/message.ts";
import { LabelSelector, ObjectMeta } from "../../schema/meta.ts";
import { PersistentVolumeSpec, TopologySelectorTerm } from "../core/volumes/schema.ts";

const storage = packageOf("io.k8s.api.storage.v1", "storage.k8s.io", "v1");

export const StorageClass = storage.kind("StorageClass", {
  metadata: ref(1, ObjectMeta).always(),
  provisioner: str(2).required(),
  parameters: map(3, "string"),
  reclaimPolicy: str(4).oneOf("Delete", "Retain").explicit(),
  mountOptions: list(5, "string"),
  allowVolumeExpansion: bool(6).explicit(),
  volumeBindingMode: str(7).oneOf("Immediate", "WaitForFirstConsumer").explicit(),
  allowedTopologies: list(8, TopologySelectorTerm),
});
export interface StorageClass extends Infer<typeof StorageClass> {}

export const StorageTokenRequest = storage("TokenRequest", {
  audience: str(1).required().explicit(),
  expirationSeconds: int64(2).explicit(),
});

export const CSIDriverSpec = storage("CSIDriverSpec", {
  attachRequired: bool(1).explicit(),
  podInfoOnMount: bool(2).explicit(),
  volumeLifecycleModes: list(3, "string").set(),
  storageCapacity: bool(4).explicit(),
  fsGroupPolicy: str(5).oneOf("File", "None", "ReadWriteOnceWithFSType").explicit(),
  tokenRequests: list(6, StorageTokenRequest),
  requiresRepublish: bool(7).explicit(),
  seLinuxMount: bool(8).explicit(),
  nodeAllocatableUpdatePeriodSeconds: int64(9).explicit(),
  serviceAccountTokenInSecrets: bool(10).explicit(),
  preventPodSchedulingIfMissing: bool(11).explicit(),
});

export const CSIDriver = storage.kind("CSIDriver", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, CSIDriverSpec).required(),
});
export interface CSIDriver extends Infer<typeof CSIDriver> {}

export const VolumeNodeResources = storage("VolumeNodeResources", {
  count: int32(1).explicit(),
});

export const CSINodeDriver = storage("CSINodeDriver", {
  name: str(1).required(),
  nodeID: str(2).required(),
  topologyKeys: list(3, "string"),
  allocatable: ref(4, VolumeNodeResources),
});

export const CSINodeSpec = storage("CSINodeSpec", {
  drivers: list(1, CSINodeDriver).by("name").required(),
});

export const CSINode = storage.kind("CSINode", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, CSINodeSpec).required(),
});
export interface CSINode extends Infer<typeof CSINode> {}

export const CSIStorageCapacity = storage.kind("CSIStorageCapacity", {
  metadata: ref(1, ObjectMeta).always(),
  nodeTopology: ref(2, LabelSelector),
  storageClassName: str(3).required(),
  capacity: quantity(4),
  maximumVolumeSize: quantity(5),
});
export interface CSIStorageCapacity extends Infer<typeof CSIStorageCapacity> {}

export const VolumeError = storage("VolumeError", {
  time: time(1),
  message: str(2),
  errorCode: int32(3).explicit(),
});

export const VolumeAttachmentSource = storage("VolumeAttachmentSource", {
  persistentVolumeName: str(1).explicit(),
  inlineVolumeSpec: ref(2, PersistentVolumeSpec),
});

export const VolumeAttachmentSpec = storage("VolumeAttachmentSpec", {
  attacher: str(1).required(),
  source: ref(2, VolumeAttachmentSource).required(),
  nodeName: str(3).required(),
});

export const VolumeAttachmentStatus = storage("VolumeAttachmentStatus", {
  attached: bool(1).required(),
  attachmentMetadata: map(2, "string"),
  attachError: ref(3, VolumeError),
  detachError: ref(4, VolumeError),
});

export const VolumeAttachment = storage.kind("VolumeAttachment", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, VolumeAttachmentSpec).required(),
  status: ref(3, VolumeAttachmentStatus),
});
export interface VolumeAttachment extends Infer<typeof VolumeAttachment> {}

export const VolumeAttributesClass = storage.kind("VolumeAttributesClass", {
  metadata: ref(1, ObjectMeta).always(),
  driverName: str(2).required(),
  parameters: map(3, "string"),
});
export interface VolumeAttributesClass extends Infer<typeof VolumeAttributesClass> {}
