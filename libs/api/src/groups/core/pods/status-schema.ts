/** Pod status types. */
import { type Infer, bool, int32, int64, list, map, packageOf, ref, str, time } from "../../../schema/message.ts";
import { ResourceRequirements } from "../reference-schema.ts";

const core = packageOf("io.k8s.api.core.v1", "", "v1");

export const PodCondition = core("PodCondition", {
  type: str(1).required(),
  status: str(2).required(),
  lastProbeTime: time(3),
  lastTransitionTime: time(4),
  reason: str(5),
  message: str(6),
  observedGeneration: int64(7),
});
export interface PodCondition extends Infer<typeof PodCondition> {}

export const ResourceHealth = core("ResourceHealth", {
  resourceID: str(1).required(),
  health: str(2),
  message: str(6).explicit(),
});

export const ResourceStatus = core("ResourceStatus", {
  name: str(1).required(),
  resources: list(2, ResourceHealth).keyed("resourceID"),
});

export const ContainerStateRunning = core("ContainerStateRunning", {
  startedAt: time(1),
});

export const ContainerStateTerminated = core("ContainerStateTerminated", {
  exitCode: int32(1).required(),
  signal: int32(2),
  reason: str(3),
  message: str(4),
  startedAt: time(5),
  finishedAt: time(6),
  containerID: str(7),
});

export const ContainerStateWaiting = core("ContainerStateWaiting", {
  reason: str(1),
  message: str(2),
});

export const ContainerState = core("ContainerState", {
  waiting: ref(1, ContainerStateWaiting),
  running: ref(2, ContainerStateRunning),
  terminated: ref(3, ContainerStateTerminated),
});
export interface ContainerState extends Infer<typeof ContainerState> {}

export const LinuxContainerUser = core("LinuxContainerUser", {
  uid: int64(1).safe().required(),
  gid: int64(2).required(),
  supplementalGroups: list(3, "int64"),
});

export const ContainerUser = core("ContainerUser", {
  linux: ref(1, LinuxContainerUser),
});

export const ImageVolumeStatus = core("ImageVolumeStatus", {
  imageRef: str(1).required(),
});

export const VolumeStatus = core("VolumeStatus", {
  image: ref(1, ImageVolumeStatus),
});

export const VolumeMountStatus = core("VolumeMountStatus", {
  name: str(1).required(),
  mountPath: str(2).required(),
  readOnly: bool(3),
  recursiveReadOnly: str(4).explicit(),
  volumeStatus: ref(5, VolumeStatus),
});

export const ContainerStatus = core("ContainerStatus", {
  name: str(1).required(),
  state: ref(2, ContainerState).neverOmitted(),
  lastState: ref(3, ContainerState).neverOmitted(),
  ready: bool(4).required(),
  restartCount: int32(5).required(),
  image: str(6).required(),
  imageID: str(7).required(),
  containerID: str(8),
  started: bool(9).explicit(),
  allocatedResources: map(10, "quantity"),
  resources: ref(11, ResourceRequirements),
  volumeMounts: list(12, VolumeMountStatus).by("mountPath"),
  user: ref(13, ContainerUser),
  allocatedResourcesStatus: list(14, ResourceStatus).by("name"),
  stopSignal: str(15).explicit(),
});
export interface ContainerStatus extends Infer<typeof ContainerStatus> {}

export const ContainerExtendedResourceRequest = core("ContainerExtendedResourceRequest", {
  containerName: str(1).required(),
  resourceName: str(2).required(),
  requestName: str(3).required(),
});

export const PodExtendedResourceClaimStatus = core("PodExtendedResourceClaimStatus", {
  requestMappings: list(1, ContainerExtendedResourceRequest).required(),
  resourceClaimName: str(2).required(),
});

export const HostIP = core("HostIP", {
  ip: str(1).required(),
});

export const PodIP = core("PodIP", {
  ip: str(1).required(),
});

export const PodResourceClaimStatus = core("PodResourceClaimStatus", {
  name: str(1).required(),
  resourceClaimName: str(2).explicit(),
});

export const NodeAllocatableResourceClaimStatus = core("NodeAllocatableResourceClaimStatus", {
  resourceClaimName: str(1).required(),
  containers: list(2, "string").set(),
  resources: map(3, "quantity").required(),
});

export const PodStatus = core("PodStatus", {
  phase: str(1),
  conditions: list(2, PodCondition).by("type"),
  message: str(3),
  reason: str(4),
  hostIP: str(5),
  podIP: str(6),
  startTime: time(7),
  containerStatuses: list(8, ContainerStatus),
  qosClass: str(9),
  initContainerStatuses: list(10, ContainerStatus),
  nominatedNodeName: str(11),
  podIPs: list(12, PodIP).by("ip"),
  ephemeralContainerStatuses: list(13, ContainerStatus),
  resize: str(14),
  resourceClaimStatuses: list(15, PodResourceClaimStatus).by("name").retainKeys(),
  hostIPs: list(16, HostIP).mergeBy("ip"),
  observedGeneration: int64(17),
  extendedResourceClaimStatus: ref(18, PodExtendedResourceClaimStatus),
  allocatedResources: map(19, "quantity"),
  resources: ref(20, ResourceRequirements),
  nodeAllocatableResourceClaimStatuses: list(21, NodeAllocatableResourceClaimStatus),
});
export interface PodStatus extends Infer<typeof PodStatus> {}
