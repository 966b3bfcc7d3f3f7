/** Decides whether the new connections to a Service wait for its next pod. Pure. */
import {
  type DaemonSet,
  type Deployment,
  type Endpoint,
  type EndpointSlice,
  type Pod,
  type StatefulSet,
  findCondition,
  isConditionTrue,
} from "@trireme/api";
import { isFuture } from "@trireme/base";
import {
  MAX_WAIT_SECONDS,
  PORTS_CLOSED,
  PRIMARY_LABELS,
  type Wait,
  activeReplacementOf,
  homeOf,
  isComposeService,
  isMember,
  isPinned,
  isPrimary,
  isStopped,
  waitOf,
} from "@trireme/contracts";
import { isActive, isLost } from "../../shared/ownership.ts";
import type { EndpointSources } from "../pod-endpoints.ts";
import { isEndedByNode } from "../release-traffic.ts";
import { type EndpointGroup, selectsLabels } from "../service-pods.ts";

export interface WaitObserved extends Pick<EndpointSources, "nodeOf" | "now" | "pods" | "service" | "volumesOf"> {
  /** The endpoints that the Service is about to get. */
  readonly groups: readonly EndpointGroup[];
  /** The endpoints that it has. */
  readonly slices: readonly EndpointSlice[];
  /** Lists the workloads of its namespace. Only a Service without a serving pod needs them. */
  readonly workloads: () => readonly (DaemonSet | Deployment | StatefulSet)[];
}

/**
 * Returns the next state. A wait begins when the cluster takes the last endpoints away. It ends once a pod serves, a new
 * pod has crashed, no next pod is expected, or after {@link MAX_WAIT_SECONDS}.
 */
export function decideWait(observed: WaitObserved): Wait {
  const { groups, now, pods, service, slices } = observed;
  if (service.spec.clusterIP === "None") return {};
  const { lastSeconds, since } = waitOf(slices);
  const ready = readyUids(groups);
  const staying = pods.filter((pod) => !isLeaving(observed, pod, ready));
  const isServed = staying.some((pod) => ready.has(pod.metadata.uid) && hasStarted(pod));
  if (since === undefined) {
    const previous = readyUids(slices);
    const losesAll = previous.size > 0 && !staying.some((pod) => previous.has(pod.metadata.uid));
    return losesAll && !isServed && expectsPod(observed) ? { since: now, lastSeconds } : { lastSeconds };
  }
  if (isFuture(since, now)) return { lastSeconds };
  if (now - since > MAX_WAIT_SECONDS * 1000) return { lastSeconds: MAX_WAIT_SECONDS + 1 };
  if (isServed) return { lastSeconds: Math.max(1, Math.ceil((now - since) / 1000)) };
  return !staying.some(hasCrashed) && expectsPod(observed) ? { since, lastSeconds } : { lastSeconds };
}

type Uids = ReadonlySet<string | undefined>;

function readyUids(groups: readonly { readonly endpoints?: readonly Endpoint[] | undefined }[]): Uids {
  const ready = groups.flatMap(({ endpoints = [] }) => endpoints.filter(({ conditions }) => conditions?.ready));
  return new Set(ready.map(({ targetRef }) => targetRef?.uid));
}

/** Whether another pod takes the place of a pod. One that has only crashed or failed its check keeps its place. */
function isLeaving({ nodeOf }: WaitObserved, pod: Pod, ready: Uids): boolean {
  if (ready.has(pod.metadata.uid)) return false;
  return !isActive(pod) || isEndedByNode(pod) || isLost(nodeOf(pod.spec.nodeName ?? "")) || isPrimary(pod);
}

/**
 * A pod receives connections before it has started, as under Docker, but would refuse them. The readiness gate of a
 * release does not count, since its check may need a task that connects to the pod.
 */
function hasStarted(pod: Pod): boolean {
  if (isPrimary(pod)) return true;
  return isConditionTrue(pod.status, "ContainersReady") && findCondition(pod.status, PORTS_CLOSED) === undefined;
}

function hasCrashed({ status }: Pod): boolean {
  return (status?.containerStatuses ?? []).some(({ restartCount, state }) => restartCount || state?.terminated);
}

/** Whether a pod needs a volume that stays on a cordoned node, where no next pod can start. */
function isStranded({ nodeOf, volumesOf }: WaitObserved, pod: Pod): boolean {
  // A member has a folder of its own.
  if (isMember(pod)) return false;
  const staying = (volumesOf?.(pod) ?? []).filter((volume) => isPinned(volume) && !activeReplacementOf(volume));
  return staying.some((volume) => nodeOf(homeOf(volume))?.spec?.unschedulable);
}

/** Whether the Service belongs to a compose service that neither the user nor a drain has stopped. */
function expectsPod(observed: WaitObserved): boolean {
  const { pods, service, workloads } = observed;
  if (pods.length > 0 && pods.every((pod) => isStranded(observed, pod))) return false;
  return workloads().some(
    (one) =>
      isComposeService(one) &&
      one.metadata.deletionTimestamp === undefined &&
      ("replicas" in one.spec ? one.spec.replicas !== 0 : !isStopped(one)) &&
      selectsLabels(service, { ...one.spec.template.metadata?.labels, ...PRIMARY_LABELS }),
  );
}
