import {
  LocalVolumeSource,
  PersistentVolume,
  PersistentVolumeClaim,
  PersistentVolumeClaimSpec,
  PersistentVolumeClaimStatus,
  PersistentVolumeSpec,
  PersistentVolumeStatus,
  StorageClass,
  VolumeNodeAffinity,
  VolumeResourceRequirements,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

const VOLUME_MODE = "Filesystem or Block. Default: Filesystem.";

export const STORAGE_TEXTS: readonly Text[] = [
  text(PersistentVolume, "Storage whose lifetime is independent of Pods."),
  text(PersistentVolumeSpec, "Properties of a volume.", {
    capacity: "Capacity of the volume, as storage.",
    accessModes: "Supported access modes: ReadWriteOnce, ReadOnlyMany, ReadWriteMany, ReadWriteOncePod.",
    claimRef: "Claim to which the volume is bound.",
    persistentVolumeReclaimPolicy: "Handling of the volume after the deletion of its claim: Retain or Delete.",
    storageClassName: "Storage class. Only claims of the same class are bound to the volume.",
    volumeMode: VOLUME_MODE,
    nodeAffinity: "Nodes that can access the volume. Pods that use it are scheduled to them.",
    mountOptions: "Mount options.",
    hostPath: "Directory on the node of the Pod. Only for tests with a single node.",
    local: "Directory or disk of one node. Requires nodeAffinity.",
  }),
  text(LocalVolumeSource, "Directory or disk of one node.", {
    path: "Path on the node.",
    fsType: "File system type of a disk.",
  }),
  text(VolumeNodeAffinity, "Nodes that can access a volume.", { required: "Selects the nodes." }),
  text(PersistentVolumeStatus, "Observed state of a volume.", {
    phase: "Available, Bound, Released (its claim was deleted) or Failed.",
    message: "Description of the phase.",
    reason: "Reason for the phase in CamelCase.",
    lastPhaseTransitionTime: "Time at which the phase last changed.",
  }),
  text(PersistentVolumeClaim, "Request for a persistent volume. Pods refer to the claim to use the volume."),
  text(PersistentVolumeClaimSpec, "Requested properties of a volume.", {
    accessModes: "Required access modes.",
    resources: "Required capacity, as requests.storage.",
    selector: "Labels of existing volumes. A claim with a selector is not provisioned dynamically.",
    storageClassName: 'Storage class. Default: the default class. "" disables dynamic provisioning.',
    volumeMode: VOLUME_MODE,
    volumeName: "Volume to which the claim is bound. Set by the cluster. Can be set on creation to request a volume.",
  }),
  text(VolumeResourceRequirements, "Required capacity.", { requests: "Minimum capacity.", limits: "Ignored." }),
  text(PersistentVolumeClaimStatus, "Observed state of a claim.", {
    phase: "Pending, Bound or Lost (its volume was deleted).",
    accessModes: "Access modes of the bound volume.",
    capacity: "Capacity of the bound volume.",
  }),
  text(StorageClass, "Settings for dynamically provisioned volumes.", {
    provisioner: "Name of the provisioner. kubernetes.io/no-provisioner disables dynamic provisioning.",
    parameters: "Parameters of the provisioner.",
    reclaimPolicy: "Reclaim policy of the volumes. Default: Delete.",
    mountOptions: "Mount options of the volumes.",
    allowVolumeExpansion: "Whether claims can be expanded.",
    volumeBindingMode:
      "Immediate, or WaitForFirstConsumer, which waits until a Pod with the claim is scheduled. Default: Immediate.",
    allowedTopologies: "Nodes on which volumes can be provisioned.",
  }),
];
