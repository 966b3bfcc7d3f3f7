import { type Deployment, PROVEN, type Pod, controllerOf, findCondition } from "@trireme/api";
import {
  MANIFEST_SERVICE,
  OBSERVATION_SECONDS,
  PORTS_CLOSED,
  SERVE_UNREADY,
  WARM_UP_SECONDS,
  isComposeService,
  isPodCompleted,
} from "@trireme/contracts";
import { isActive, isReady, msUntilAvailable } from "../shared/ownership.ts";

export interface Traffic {
  /** The pods that may receive connections, including terminating ones. */
  readonly serving: ReadonlySet<Pod>;
  /** Time until the next pod has warmed up. */
  readonly changesInMs: number | undefined;
}

export type DeploymentOf = (pod: Pod) => Deployment | undefined;

/** Decides which pods of a Service serve: the ready ones, unless `WARM_UP_SECONDS` or `SERVE_UNREADY` applies. */
export function decideTraffic(pods: readonly Pod[], now: number, deploymentOf?: DeploymentOf): Traffic {
  const ready = preferListening(pods.filter((pod) => isReady(pod) && !isPodCompleted(pod)));
  const active = ready.filter(isActive);
  if (active.length === 0)
    return { serving: new Set([...ready, ...pods.filter(servesUnready)]), changesInMs: undefined };

  const oldest = active.reduce((a, b) => (createdAt(b) < createdAt(a) ? b : a));
  const serving = new Set(ready);
  const replaced = active.filter((pod) => releaseOf(pod) === releaseOf(oldest));
  const passed = new Set(active);
  let changesInMs: number | undefined;
  for (const pod of ready) {
    const seconds = warmUpSeconds(pod);
    if (!(seconds > 0) || releaseOf(pod) === releaseOf(oldest)) continue;
    const isProven = pod.metadata.annotations?.[PROVEN] === "true" && isActive(pod);
    const extra = isProven && pods.length === 2 ? REMOVAL_SECONDS : 0;
    const leftMs = msUntilAvailable(pod, Math.min(seconds + extra, MAX_WARM_UP_SECONDS), now) ?? 0;
    if (leftMs === 0) continue;
    // The old pod stays in reserve, and serves again if the new one fails.
    const idle = isProven ? replaced.pop() : pod;
    if (idle !== undefined) serving.delete(idle);
    if (!isProven) passed.delete(pod);
    changesInMs = Math.min(changesInMs ?? leftMs, leftMs);
  }
  for (const [deployment, own] of Map.groupBy(active.filter(isComposeService), (pod) => deploymentOf?.(pod))) {
    const chosen =
      deployment &&
      completeRelease(
        deployment,
        own.filter((pod) => passed.has(pod)),
      );
    if (chosen === undefined) continue;
    for (const pod of own) serving.delete(pod);
    for (const pod of chosen) serving.add(pod);
  }
  return { serving, changesInMs };
}

/**
 * Returns the pods of the latest release of which all replicas have passed. They serve alone, since a page of one version
 * requests files that the pods of another lack.
 */
function completeRelease({ spec }: Deployment, passed: readonly Pod[]): Pod[] | undefined {
  const oldestFirst = passed.toSorted((a, b) => Date.parse(createdAt(a)) - Date.parse(createdAt(b)));
  return [...Map.groupBy(oldestFirst, releaseOf).values()].findLast(({ length }) => length >= (spec.replicas ?? 1));
}

/** Omits the pods that do not listen yet, unless no other pod would remain. */
function preferListening(ready: readonly Pod[]): readonly Pod[] {
  const listening = ready.filter(({ status }) => findCondition(status, PORTS_CLOSED) === undefined);
  return listening.some(isActive) ? listening : ready;
}

const warmUpSeconds = ({ metadata: { annotations = {} } }: Pod): number =>
  MANIFEST_SERVICE in annotations ? OBSERVATION_SECONDS : Number(annotations[WARM_UP_SECONDS]);

/** The only old pod is deleted soon after the warm-up of a rollback. Until then, it must not get visitors again. */
const REMOVAL_SECONDS = 5;
/** Keeps the delay of a requeue within the range of a timer. */
const MAX_WARM_UP_SECONDS = 86_400;

/** A Deployment has one ReplicaSet for each release, whereas the other workloads label their pods. */
const releaseOf = (pod: Pod): string =>
  `${controllerOf(pod)?.uid} ${pod.metadata.labels?.["controller-revision-hash"]}`;

const createdAt = ({ metadata }: Pod): string => metadata.creationTimestamp ?? "";

/** Whether the node stops a pod that has not been deleted, as in its shutdown. */
export const isEndedByNode = ({ status }: Pod): boolean =>
  findCondition(status, "DisruptionTarget", "True")?.reason === "TerminationByKubelet";

function servesUnready(pod: Pod): boolean {
  if (pod.metadata.annotations?.[SERVE_UNREADY] !== "true" || !isActive(pod) || isEndedByNode(pod)) return false;
  return pod.status?.containerStatuses?.some(({ state }) => state?.running !== undefined) ?? false;
}
