import type { Pod } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { controllerUid } from "@trireme/scheduling";
import type { EndFact } from "./facts.ts";
import type { PodEvents } from "./messages.ts";
import { type AdmittingNode, rejectionOf } from "./rejection.ts";

/**
 * How long admission is retried before a pod is rejected. Controllers replace rejected pods immediately, so without
 * this delay a workload pinned to this node would create pods in a hot loop. The delay doubles with each rejected pod
 * from the same controller that is still on the node.
 */
const FIRST_WAIT_MS = 10_000;
const LAST_WAIT_MS = 300_000;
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
  private readonly admitted = new Set<string>();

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
      const others = pods().filter((other) => other.metadata.uid !== uid && this.holdsResources(other));
      const rejection = rejectionOf(pod, { ...node(), others });
      if (rejection === undefined) break;
      const isWanted = pods().some(({ metadata }) => metadata.uid === uid && !metadata.deletionTimestamp);
      const waited = clock.monotonic() - since;
      const { reason, message } = rejection;
      if (isWanted && !isReported && waited >= FIRST_WAIT_MS) {
        events.warning(pod, reason, message);
        isReported = true;
      }
      if (!isWanted || waited >= waitOf(pod, reason, pods())) {
        return { phase: "Failed", reason, message: `Pod was rejected: ${message}` };
      }
      await new Promise<void>((resolve) => clock.after(POLL_MS, resolve));
    }
    this.admitted.add(uid);
    return undefined;
  }

  release(uid: string): void {
    this.admitted.delete(uid);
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
  return owner === undefined ? FIRST_WAIT_MS : Math.min(LAST_WAIT_MS, FIRST_WAIT_MS * 2 ** rejected.length);
}
