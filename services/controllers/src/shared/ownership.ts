import {
  type KubeObject,
  type LabelSelector,
  type Node,
  type OwnerReference,
  type Pod,
  type Resource,
  apiVersionOf,
  controllerOf,
  findCondition,
  isPodTerminal,
  labelSelectorMatches,
} from "@trireme/api";
import { isFuture } from "@trireme/base";
import { ONE_OFF } from "@trireme/contracts";

export { controllerOf, isPodReady as isReady } from "@trireme/api";

/** Returns a controller reference to `owner`, with `blockOwnerDeletion` set. */
export function controllerReference(resource: Resource, owner: KubeObject): OwnerReference {
  return {
    apiVersion: apiVersionOf(resource),
    kind: resource.kind,
    name: owner.metadata.name,
    uid: owner.metadata.uid ?? "",
    controller: true,
    blockOwnerDeletion: true,
  };
}

/** Returns the object with apiVersion and kind, which list items lack but writes and events need. */
export function withKind<T extends KubeObject>(resource: Resource<T>, object: T): T {
  return { ...object, apiVersion: apiVersionOf(resource), kind: resource.kind };
}

/** Result of {@link claim}. */
export interface Claim<T> {
  /** Controlled by the owner and matched by its selector. */
  readonly owned: readonly T[];
  /** Orphans that match the selector. */
  readonly adopt: readonly T[];
  /** Controlled by the owner, but no longer matched by its selector. */
  readonly release: readonly T[];
}

/** Determines which objects an owner controls, adopts and releases. A terminating owner adopts and releases nothing. */
export function claim<T extends KubeObject>(
  owner: KubeObject,
  selector: LabelSelector,
  candidates: readonly T[],
): Claim<T> {
  const owned: T[] = [];
  const adopt: T[] = [];
  const release: T[] = [];
  const isOwnerActive = owner.metadata.deletionTimestamp === undefined;
  for (const candidate of candidates) {
    const controller = controllerOf(candidate);
    const selected = labelSelectorMatches(selector, candidate.metadata.labels);
    if (controller !== undefined) {
      if (controller.uid !== owner.metadata.uid) continue;
      if (selected || !isOwnerActive) owned.push(candidate);
      else release.push(candidate);
    } else if (selected && isOwnerActive && candidate.metadata.deletionTimestamp === undefined) {
      // A pod of `tri run` has the labels of its workload only so that NetworkPolicies select it.
      if (candidate.metadata.labels?.[ONE_OFF] === undefined) adopt.push(candidate);
    }
  }
  return { owned, adopt, release };
}

/** Whether a pod is neither finished nor terminating. */
export function isActive(pod: Pod): boolean {
  return !isPodTerminal(pod) && pod.metadata.deletionTimestamp === undefined;
}

/** Whether a node's agent no longer reports, so that the status of the node and its pods is unknown. */
export function isLost(node: Node | undefined): boolean {
  return findCondition(node?.status, "Ready", "Unknown") !== undefined;
}

/** Returns the milliseconds until a pod has been ready for `minReadySeconds`, or undefined if it is not ready. */
export function msUntilAvailable(pod: Pod, minReadySeconds: number, now: number): number | undefined {
  const ready = findCondition(pod.status, "Ready", "True");
  if (ready === undefined) return undefined;
  if (minReadySeconds === 0) return 0;
  if (ready.lastTransitionTime === undefined) return undefined;
  // A container without probes can restart so quickly that its pod is never reported as unready.
  const starts = (pod.status?.containerStatuses ?? []).flatMap(({ state }) => state?.running?.startedAt ?? []);
  const since = Math.max(...[ready.lastTransitionTime, ...starts].map((time) => Date.parse(time)));
  return isFuture(since, now) ? 0 : Math.max(0, since + minReadySeconds * 1000 - now);
}

/** Orders objects by creation time, oldest first, and then by name. */
export function byAge({ metadata: a }: KubeObject, { metadata: b }: KubeObject): number {
  const left = a.creationTimestamp ?? "";
  const right = b.creationTimestamp ?? "";
  if (left !== right) return left < right ? -1 : 1;
  return a.name < b.name ? -1 : 1;
}

/** Returns when the last container of a finished pod terminated, in milliseconds since the epoch. */
export function podFinishTime({ metadata, status }: Pod): number {
  const times = (status?.containerStatuses ?? []).flatMap(({ state }) => state?.terminated?.finishedAt || []);
  if (times.length === 0) return Date.parse(metadata.creationTimestamp ?? "1970-01-01T00:00:00Z");
  return Math.max(...times.map((time) => Date.parse(time)));
}

/** Whether only finalizers keep the pod. */
export function isShutDown({ metadata }: KubeObject): boolean {
  return metadata.deletionTimestamp !== undefined && metadata.deletionGracePeriodSeconds === 0;
}
