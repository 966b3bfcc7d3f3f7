import type { Pod } from "@trireme/api";

/** Observed state of one container. Times are milliseconds since the epoch, 0 if not reached. */
export interface ContainerFact {
  readonly id: string;
  readonly name: string;
  /** Counts instances of this name in this pod, from 0: the Kubernetes restart count. */
  readonly attempt: number;
  readonly sandboxId: string;
  readonly state: "created" | "running" | "exited" | "unknown";
  readonly createdAt: number;
  readonly startedAt: number;
  readonly finishedAt: number;
  readonly exitCode: number;
  readonly reason: string;
  readonly message: string;
  /** The image in the container's spec at its creation; empty for containers from older releases. */
  readonly image: string;
  readonly imageRef: string;
  /** Crash backoff step before this instance; stored in a container annotation. */
  readonly crashStep: number;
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
  /** The startup probe has succeeded, or there is none. */
  readonly started: boolean | undefined;
  readonly ready: boolean | undefined;
  /** The probe that reached its failure threshold: the container must be killed. */
  readonly failed?: "startup" | "liveness";
}

/** State of a container's postStart hook. The container is waiting until the hook is done. */
export type HookFact = "running" | "done" | "failed";

/** Terminal phase of a pod. */
export interface EndFact {
  readonly phase: "Succeeded" | "Failed";
  /** Set unless the exit codes of the containers determined the phase. */
  readonly reason?: string;
  readonly message?: string;
  /** Grace period of a pod that the node terminates. */
  readonly graceSeconds?: number;
  /** Whether such a pod is removed from all Service proxies first. */
  readonly isDrained?: boolean;
}

/** Why a node does not run a pod. Reason and message are kubelet's. */
export interface Rejection {
  readonly reason: string;
  readonly message: string;
}

/** Desired and observed state of one pod. */
export interface PodFacts {
  /** The API object; undefined for an orphan, which only the runtime has. */
  readonly pod: Pod | undefined;
  /** The API does not have this pod: remove it from the node. */
  readonly gone: boolean;
  readonly runtime: RuntimePod;
  /** Directories and volumes exist. */
  readonly prepared: boolean;
  /** By image name. */
  readonly images: Readonly<Record<string, ImageFact>>;
  /** By container name; the key of failed steps of the pod itself is empty. */
  readonly failures: Readonly<Record<string, FailureFact>>;
  /** By container id. */
  readonly probes: Readonly<Record<string, ProbeFact>>;
  /** By container id. Absent if this agent has not started the container's postStart hook. */
  readonly hooks: Readonly<Record<string, HookFact>>;
  /** By container id: time of the SIGKILL. */
  readonly killing: Readonly<Record<string, number>>;
  /** Removal from all Service proxies. The grace period starts when it is `over`. */
  readonly drain: "due" | "waiting" | "over" | undefined;
  /** Start time of the pod, from which `activeDeadlineSeconds` counts. */
  readonly acceptedAt: number;
  /** Start of the grace period, after the drain; 0 before. */
  readonly endingSince: number;
  /** The API object is deleted. */
  readonly finalized: boolean;
  /** Set once, when the pod reaches a terminal phase. */
  readonly ended: EndFact | undefined;
  /** When `ended` was set; 0 before. */
  readonly endedAt: number;
}

/** A pod without sandboxes and containers. */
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

/** Name and address of the node. */
export interface NodeIdentity {
  readonly name: string;
  readonly address: string;
}
