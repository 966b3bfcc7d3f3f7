import {
  CSIDriver,
  CSIDriverSpec,
  CSINode,
  CSINodeDriver,
  CSINodeSpec,
  CSIStorageCapacity,
  StorageTokenRequest,
  VolumeAttachment,
  VolumeAttachmentSource,
  VolumeAttachmentSpec,
  VolumeAttachmentStatus,
  VolumeAttributesClass,
  VolumeError,
  VolumeNodeResources,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

const UNENFORCED = "Not enforced by this release.";

export const DRIVER_TEXTS: readonly Text[] = [
  text(CSIDriver, `Properties of a CSI driver. ${UNENFORCED}`),
  text(CSIDriverSpec, "Properties of a CSI driver.", {
    attachRequired: "Whether volumes must be attached to a node before they are mounted. Default: true.",
    fsGroupPolicy: "Volumes whose files get the Pod's fsGroup: None, File or ReadWriteOnceWithFSType.",
    nodeAllocatableUpdatePeriodSeconds: "Interval at which nodes update the number of volumes that they support.",
    podInfoOnMount: "Whether the driver receives the Pod's name, namespace and ServiceAccount.",
    requiresRepublish: "Whether mounted volumes are published periodically, to update their content.",
    seLinuxMount: "Whether volumes support the SELinux mount option.",
    serviceAccountTokenInSecrets: "Whether the driver receives tokens as secrets.",
    storageCapacity: "Whether the scheduler considers the reported capacity.",
    tokenRequests: "Tokens of the Pod's ServiceAccount that the driver receives.",
    volumeLifecycleModes: "Supported volumes: Persistent, Ephemeral. Default: Persistent.",
  }),
  text(StorageTokenRequest, "Token for a driver.", {
    audience: "Audience of the token.",
    expirationSeconds: "Lifetime of the token.",
  }),
  text(CSINode, "CSI drivers of a node. The scheduler enforces their volume limits."),
  text(CSINodeSpec, "CSI drivers of a node.", { drivers: "Drivers by name." }),
  text(CSINodeDriver, "CSI driver of a node.", {
    allocatable: "Resources of the driver on the node.",
    name: "Name of the driver.",
    nodeID: "Name of the node from the driver's point of view.",
    topologyKeys: "Labels of the node that the driver uses.",
  }),
  text(VolumeNodeResources, "Resources of a driver.", { count: "Maximum number of volumes on the node." }),
  text(CSIStorageCapacity, `Available capacity of a storage class in one part of the cluster. ${UNENFORCED}`, {
    capacity: "Available capacity.",
    maximumVolumeSize: "Size of the largest possible volume.",
    nodeTopology: "Nodes that can access the storage.",
    storageClassName: "Storage class.",
  }),
  text(VolumeAttachment, `Request to attach a volume to a node. ${UNENFORCED}`),
  text(VolumeAttachmentSpec, "Volume and node. Immutable.", {
    attacher: "Name of the driver.",
    nodeName: "Name of the node.",
    source: "Volume.",
  }),
  text(VolumeAttachmentSource, "Volume of an attachment.", {
    inlineVolumeSpec: "Properties of a volume without an object.",
    persistentVolumeName: "Name of a PersistentVolume.",
  }),
  text(VolumeAttachmentStatus, "State of an attachment.", {
    attachError: "Last error of an attach operation.",
    attached: "Whether the volume is attached.",
    attachmentMetadata: "Data from the driver that is needed to mount the volume.",
    detachError: "Last error of a detach operation.",
  }),
  text(VolumeError, "Error of a driver.", {
    errorCode: "gRPC code of the error.",
    message: "Description of the error.",
    time: "Time of the error.",
  }),
  text(VolumeAttributesClass, `Mutable properties of volumes. ${UNENFORCED}`, {
    driverName: "Name of the CSI driver. Immutable.",
    parameters: "Properties for the driver. Immutable.",
  }),
];
