import type { Container, ContainerStatus, Pod } from "@trireme/api";

/** Observed state of one container. Times are epoch milliseconds, or 0 if the event has not happened yet. */
export interface ContainerFact {
  readonly id: string;
  readonly name: string;
  /** Zero-based instance number of this container, reported as its restart count. */
  readonly attempt: number;
  readonly sandboxId: string;
  readonly state: "created" | "running" | "exited" | "unknown";
  readonly createdAt: number;
  readonly startedAt: number;
  readonly finishedAt: number;
  readonly exitCode: number;
  readonly reason: string;
  readonly message: string;
  /** The spec's image when this instance was created. */
  readonly image: string;
  readonly imageRef: string;
  /** The IDs of the images of its volumes. */
  readonly volumeImages?: readonly string[];
  /** CrashLoopBackOff step that this instance was started with. Stored in a container annotation. */
  readonly crashStep: number;
  /** Identity of the first process. Unset until the container has started. */
  readonly user?: ContainerStatus["user"];
}

/** Observed state of one sandbox. */
export interface SandboxFact {
  readonly id: string;
  readonly attempt: number;
  readonly ready: boolean;
  readonly ip: string;
  readonly createdAt: number;
}

/** Sandboxes and containers of one pod: newest sandbox first, newest instance of each container first. */
export interface RuntimePod {
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  readonly sandboxes: readonly SandboxFact[];
  readonly containers: readonly ContainerFact[];
}

/** State of an image that a pod needs. */
export type ImageFact =
  | { readonly state: "pulling" }
  | { readonly state: "present"; readonly ref: string }
  | {
      readonly state: "failed";
      readonly reason: "ErrImagePull" | "ErrImageNeverPull" | "ImageInspectError" | "InvalidImageName";
      readonly message: string;
      readonly failures: number;
      readonly failedAt: number;
      readonly retryAt: number;
    };

/** A container is shown as ErrImagePull for this long after a failed pull, then as ImagePullBackOff. */
export const PULL_FAILURE_SHOWN_MS = 2000;

/** A failed step and the time of its next attempt. */
export interface FailureFact {
  readonly reason: string;
  readonly message: string;
  readonly failures: number;
  readonly retryAt: number;
}

/** Probe results of one running container. Undefined results leave the reported status unchanged. */
export interface ProbeFact {
  /** Whether the startup probe has succeeded. True if there is no startup probe. */
  readonly started: boolean | undefined;
  readonly ready: boolean | undefined;
  /** Set once the container has opened one of its awaited ports, or the wait has ended. */
  readonly listens?: boolean;
  /** The probe that reached its failure threshold: the container must be killed. */
  readonly failed?: "startup" | "liveness";
}

/** State of a container's postStart hook. The container is reported as waiting until the hook is done. */
export type HookFact = "running" | "done" | "failed";

/** Terminal phase of a pod. */
export interface EndFact {
  readonly phase: "Succeeded" | "Failed";
  /** Why the pod was terminated. Unset if the phase is derived from the containers' exit codes. */
  readonly reason?: string;
  readonly message?: string;
  /** Grace period to use when the node itself terminates the pod. */
  readonly graceSeconds?: number;
  /** Whether to drain the pod from all Service proxies before terminating it. */
  readonly isDrained?: boolean;
}

/** Why the node refused to admit a pod. The reason and message match kubelet's. */
export interface Rejection {
  readonly reason: string;
  readonly message: string;
}

/** Requests and limits of a container. */
export type Resources = NonNullable<Container["resources"]>;

/** Why the node does not allocate the resources of a resize. Only a deferred resize is retried. */
export interface ResizeRefusal {
  readonly reason: "Deferred" | "Infeasible";
  readonly message: string;
}

/** Progress of an in-place resize. */
export interface ResizeFact {
  /** The API object, while the resources in its spec differ from the allocated ones. */
  readonly desired?: Pod | undefined;
  readonly refusal?: (ResizeRefusal & { readonly at: number }) | undefined;
  /** Generation of the pod whose resources are allocated, but not yet applied to the cgroups. */
  readonly applying?: number | undefined;
  /** Actual resources of the containers that were created before the last allocation, by container ID. */
  readonly actual?: Readonly<Record<string, Resources>>;
}

/** Desired and observed state of one pod. */
export interface PodFacts {
  /** The API object with the allocated resources; undefined for an orphaned pod, which exists only in the runtime. */
  readonly pod: Pod | undefined;
  readonly resize?: ResizeFact;
  /** Whether the pod has been deleted from the API and must be removed from the node. */
  readonly gone: boolean;
  readonly runtime: RuntimePod;
  /** Whether the pod's directories and volumes have been set up. */
  readonly prepared: boolean;
  /** Whether the step `unmount` has succeeded. */
  readonly unmounted?: boolean;
  /** Whether the step `release` has succeeded. */
  readonly released?: boolean;
  /** Pull state by image name. */
  readonly images: Readonly<Record<string, ImageFact>>;
  /** Failed steps by container name. Pod-level failures use the empty key. */
  readonly failures: Readonly<Record<string, FailureFact>>;
  /** Probe results by container ID. */
  readonly probes: Readonly<Record<string, ProbeFact>>;
  /** State of postStart hooks by container ID. Absent if this agent process has not started the hook. */
  readonly hooks: Readonly<Record<string, HookFact>>;
  /** SIGKILL deadline of each container being stopped, by container ID. */
  readonly killing: Readonly<Record<string, number>>;
  /** Progress of draining the pod from all Service proxies. The grace period starts once it is `over`. */
  readonly drain: "due" | "waiting" | "over" | undefined;
  /** Start time of the pod, from which `activeDeadlineSeconds` counts. */
  readonly acceptedAt: number;
  /** When the grace period started, which is after the drain; 0 until then. */
  readonly endingSince: number;
  /** Whether the agent has sent the final delete for the API object. */
  readonly finalized: boolean;
  /** Set once, when the pod reaches a terminal phase. */
  readonly ended: EndFact | undefined;
  /** When `ended` was set, or 0 if it is unset. */
  readonly endedAt: number;
}

/** Returns a RuntimePod with no sandboxes or containers. */
export function emptyRuntimePod(uid: string, namespace: string, name: string): RuntimePod {
  return { uid, namespace, name, sandboxes: [], containers: [] };
}

/** Returns the newest instance of a container. */
export function newestOf(runtime: RuntimePod, name: string): ContainerFact | undefined {
  return runtime.containers.find((container) => container.name === name);
}

/** Returns the instance before the newest one. */
export function previousOf(runtime: RuntimePod, name: string): ContainerFact | undefined {
  return runtime.containers.filter((container) => container.name === name)[1];
}

/** Whether a reported status shows that the container has had an instance. */
export function hasHadInstance(status: ContainerStatus | undefined): status is ContainerStatus {
  return Boolean(status?.containerID) || status?.lastState?.terminated !== undefined;
}

/** Name and address of the node. */
export interface NodeIdentity {
  readonly name: string;
  readonly address: string;
}
