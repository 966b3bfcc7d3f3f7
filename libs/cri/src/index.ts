/**
 * Container runtime client: CRI v1 and containerd's events, over the same unix socket.
 *
 * Callers must:
 * - treat events as hints, and relist with `listPodSandbox` and `listContainers` after each gap;
 * - limit concurrency (on two cores, throughput peaks at eight concurrent sandboxes);
 * - pass images by name.
 *
 * All methods reject with a TriremeError that has the runtime's message.
 */
export { type Cri, type DeepPartial, createCri } from "./client.ts";
export { type BlobWriter, ContentStore } from "./content-store.ts";
export { type RuntimeEvent, watchRuntimeEvents } from "./events.ts";
export {
  type Container,
  type ContainerConfig,
  type ContainerStatus,
  type Image,
  type Mount,
  type PodSandbox,
  type PodSandboxConfig,
  type SecurityProfile,
  ContainerState,
  MountPropagation,
  NamespaceMode,
  PodSandboxState,
  Protocol,
  SecurityProfile_ProfileType,
} from "@trireme/proto/runtime/v1/api";
export { type Snapshot, SnapshotStore } from "./snapshot-store.ts";
