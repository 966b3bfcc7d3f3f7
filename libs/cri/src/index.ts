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
export type { CallObserver } from "./call.ts";
export { type Cri, type DeepPartial, createCri } from "./client.ts";
export { type BlobWriter, ContentStore } from "./content-store.ts";
export { type RuntimeEvent, watchRuntimeEvents } from "./events.ts";
export type { Descriptor } from "@trireme/proto/containerd/types/descriptor";
export {
  type Container,
  type ContainerConfig,
  type ContainerStats,
  type ContainerStatus,
  type Image,
  type KeyValue,
  type Mount,
  type PodSandbox,
  type PodSandboxConfig,
  type PodSandboxStatus,
  type SecurityProfile,
  ContainerState,
  MountPropagation,
  NamespaceMode,
  PodSandboxState,
  Protocol,
  SecurityProfile_ProfileType,
} from "@trireme/proto/runtime/v1/api";
