import type { Pod } from "@trireme/api";
import { type Clock, backoffDelay } from "@trireme/base";
import { controllerUid } from "@trireme/scheduling";
import type { EndFact, ResizeRefusal } from "../model/facts.ts";
import type { PodEvents } from "../model/lifecycle/messages.ts";
import { type AdmittingNode, rejectionOf, resizeRefusalOf } from "./rejection.ts";
import { withReportedResources, withResourcesOf } from "../model/lifecycle/resize.ts";

/**
 * How long admission is retried before a pod is rejected. Controllers replace rejected pods immediately, so without
 * this delay a workload pinned to this node would create pods in a hot loop. The delay doubles with each rejected pod
 * from the same controller that is still on the node.
 */
const REJECTION_BACKOFF = { baseMs: 10_000, maxMs: 300_000 };
const POLL_MS = 500;

export interface PodAdmissionOptions {
  /** The pods that are bound to this node. */
  readonly pods: () => readonly Pod[];
  readonly node: () => Omit<AdmittingNode, "others">;
  readonly events: Pick<PodEvents, "warning">;
  readonly clock: Clock;
}

/**
 * Admits pods to the node, as kubelet does. The scheduler runs most of the same checks, but a pod can bypass it by
 * setting `spec.nodeName`, and the node may have changed since scheduling.
 */
export class PodAdmission {
  private readonly options: PodAdmissionOptions;
  /** Admitted pods with their allocated resources, by UID. */
  private readonly admitted = new Map<string, Pod>();

  constructor(options: PodAdmissionOptions) {
    this.options = options;
  }

  /**
   * Resolves with undefined if admitted, or a terminal phase if rejected. Skips the checks if the pod already `runs`.
   */
  async admit(pod: Pod, runs: boolean): Promise<EndFact | undefined> {
    const { clock, events, node, pods } = this.options;
    const { uid = "" } = pod.metadata;
    const since = clock.monotonic();
    let isReported = false;
    while (!runs) {
      const rejection = rejectionOf(pod, { ...node(), others: this.othersThan(uid) });
      if (rejection === undefined) break;
      const isWanted = pods().some(({ metadata }) => metadata.uid === uid && !metadata.deletionTimestamp);
      const waited = clock.monotonic() - since;
      const { reason, message } = rejection;
      if (isWanted && !isReported && waited >= REJECTION_BACKOFF.baseMs) {
        events.warning(pod, reason, message);
        isReported = true;
      }
      if (!isWanted || waited >= waitOf(pod, reason, pods())) {
        return { phase: "Failed", reason, message: `Pod was rejected: ${message}` };
      }
      await new Promise<void>((resolve) => clock.after(POLL_MS, resolve));
    }
    this.admitted.set(uid, pod);
    return undefined;
  }

  /** Allocates the resources of a resized pod, or returns why they do not fit. */
  resize(desired: Pod, allocated: Pod): ResizeRefusal | undefined {
    const { uid = "" } = desired.metadata;
    const refusal = resizeRefusalOf(desired, allocated, { ...this.options.node(), others: this.othersThan(uid) });
    if (refusal === undefined) this.admitted.set(uid, desired);
    return refusal;
  }

  release(uid: string): void {
    this.admitted.delete(uid);
  }

  /** Returns the other pods that hold resources, with the amounts that are allocated to them. */
  private othersThan(uid: string): Pod[] {
    const others = this.options.pods().filter((other) => other.metadata.uid !== uid && this.holdsResources(other));
    return others.map((other) => {
      const allocated = this.admitted.get(other.metadata.uid ?? "") ?? withReportedResources(other);
      // Without the conditions, which may still report an earlier resize as infeasible.
      return { ...withResourcesOf(other, allocated), status: { ...other.status, conditions: [] } };
    });
  }

  private holdsResources({ metadata, status }: Pod): boolean {
    if (status?.phase === "Succeeded" || status?.phase === "Failed") return false;
    // After an agent restart, a container ID in the status shows that the pod was already admitted.
    const containers = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
    return this.admitted.has(metadata.uid ?? "") || containers.some(({ containerID }) => containerID);
  }
}

function waitOf(pod: Pod, reason: string, pods: readonly Pod[]): number {
  const owner = controllerUid(pod);
  const rejected = pods.filter(
    (other) => other.status?.phase === "Failed" && other.status.reason === reason && controllerUid(other) === owner,
  );
  return owner === undefined ? REJECTION_BACKOFF.baseMs : backoffDelay(REJECTION_BACKOFF, rejected.length);
}
