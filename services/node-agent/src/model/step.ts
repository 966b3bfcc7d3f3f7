import type { Pod } from "@trireme/api";
import type { ContainerFact, EndFact } from "./facts.ts";

/** One idempotent action for a pod. `wait` means there is nothing to do until the given time or the next message. */
export type Step =
  | { readonly type: "prepare" }
  | { readonly type: "createSandbox"; readonly attempt: number }
  | { readonly type: "pullImage"; readonly image: string; readonly policy: string; readonly failures: number }
  | {
      readonly type: "startContainer";
      readonly name: string;
      readonly attempt: number;
      readonly crashStep: number;
      readonly imageRef: string;
      /** The IDs of the images that the container mounts, by the name of their volume. */
      readonly volumeImages?: ReadonlyMap<string, string>;
      readonly sandboxId: string;
      readonly sandboxAttempt: number;
      /** ID of a container that was already created for this attempt but not started. */
      readonly createdId?: string;
    }
  | {
      readonly type: "kill";
      readonly containers: readonly ContainerFact[];
      readonly graceSeconds: number;
      /** When to send SIGKILL. */
      readonly deadline: number;
      /** Message for the Killing event. Unset when the whole pod is terminating. */
      readonly why?: string;
    }
  /** Allocate the resources in the spec of a resized pod, if they fit on the node. */
  | { readonly type: "allocate"; readonly desired: Pod }
  /** Apply the allocated resources to the cgroups of the pod and of these containers. */
  | { readonly type: "resize"; readonly containers: readonly ContainerFact[] }
  /** Run the hook, concurrently with other steps. */
  | { readonly type: "postStart"; readonly container: ContainerFact }
  /** Wait, concurrently with other steps, until no proxy sends new connections to the pod. */
  | { readonly type: "drain" }
  | { readonly type: "removeContainer"; readonly id: string }
  | { readonly type: "stopSandbox"; readonly id: string }
  | { readonly type: "removeSandbox"; readonly id: string }
  /** Unmount the NFS and CSI volumes of a pod that has ended, so that other nodes can use them. */
  | { readonly type: "unmount" }
  /** Release the addresses, mounts and cgroup of a pod that has ended. Its files stay. */
  | { readonly type: "release" }
  /** Free the disk space of an evicted pod. */
  | { readonly type: "discard" }
  | { readonly type: "end"; readonly end: EndFact }
  /** Delete the API object, once all containers have exited and the pod IP has been released. */
  | { readonly type: "finalize" }
  /** Remove the pod's files. Always the last step. */
  | { readonly type: "cleanUp" }
  | { readonly type: "wait"; readonly until: number };

export type StepOf<T extends Step["type"]> = Extract<Step, { type: T }>;
