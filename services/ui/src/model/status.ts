import {
  type CronJob,
  type Deployment,
  type Job,
  type KubeObject,
  type Node,
  type Pod,
  countsOf,
  findCondition,
  isConditionTrue,
  isNodeReady,
  isPodReady,
  rolloutState,
  summarizePod,
} from "@trireme/api";
import { isPodCompleted } from "@trireme/extensions";

/** From the least to the most urgent. `failed` is only for what needs a person. */
const TONES = ["idle", "ok", "ending", "busy", "warning", "failed"] as const;
export type Tone = (typeof TONES)[number];

export interface Status {
  readonly tone: Tone;
  readonly label: string;
}

export const urgencyOf = ({ tone }: Status): number => TONES.indexOf(tone);
export const isProblem = ({ tone }: Status): boolean => tone === "warning" || tone === "failed";

/** A pod that is not ready after this time is reported as a problem. */
const START_MS = 120_000;
const FAILURE = /BackOff|Err|OOMKilled|Invalid|Failed|Evicted|ExitCode|Signal|OutOf|Unknown|DeadlineExceeded/;

export function podStatus(pod: Pod, now: number): Status {
  const { status: label } = summarizePod(pod);
  if (label === "Terminating") return { tone: "ending", label };
  if (pod.status?.phase === "Succeeded" || isPodCompleted(pod)) return { tone: "idle", label: "Completed" };
  if (isPodReady(pod)) return { tone: "ok", label };
  if (FAILURE.test(label)) return { tone: "failed", label };
  const conditions = pod.status?.conditions ?? [];
  if (conditions.some(({ reason }) => reason === "Unschedulable")) return { tone: "warning", label: "Unschedulable" };
  // Between two crashes, a container runs for a moment.
  const hasCrashed = pod.status?.containerStatuses?.some((one) => !one.ready && one.lastState?.terminated?.exitCode);
  if (hasCrashed) return { tone: "failed", label: "Restarting" };
  const since = findCondition(pod.status, "Ready")?.lastTransitionTime ?? pod.metadata.creationTimestamp;
  const tone = now - Date.parse(since ?? "") > START_MS ? "warning" : "busy";
  return { tone, label: label === "Running" ? "Not ready" : label };
}

/** Returns the status for a word in the Status column of any kind, if it is a known one. */
export function printedStatus(label: string): Status | undefined {
  if (/^(Running|Ready|Active|Bound|Available)$/.test(label)) return { tone: "ok", label };
  if (/^(Completed?|Suspended|Released|Ready,SchedulingDisabled)$/.test(label)) return { tone: "idle", label };
  if (label === "Terminating") return { tone: "ending", label };
  if (FAILURE.test(label) || /^(NotReady|Lost)/.test(label)) return { tone: "failed", label };
  return /^(Pending|ContainerCreating|PodInitializing|Init:)/.test(label) ? { tone: "busy", label } : undefined;
}

export function nodeStatus(node: Node): Status {
  if (!isNodeReady(node)) return { tone: "failed", label: "Not ready" };
  const pressure = node.status?.conditions?.find(({ type, status }) => type.endsWith("Pressure") && status === "True");
  if (pressure !== undefined) return { tone: "warning", label: pressure.type };
  return node.spec?.unschedulable ? { tone: "idle", label: "Cordoned" } : { tone: "ok", label: "Ready" };
}

/** Returns the status of a workload. `pods` are the statuses of its pods, and `jobs` those of a CronJob. */
export function workloadStatus(workload: KubeObject, pods: readonly Status[], jobs: readonly Job[] = []): Status {
  switch (workload.kind) {
    case "Pod":
      return pods[0]!;
    case "Job":
      return jobStatus(workload as Job, pods);
    case "CronJob": {
      if ((workload as CronJob).spec.suspend) return { tone: "idle", label: "Suspended" };
      const created = ({ metadata }: Job): string => metadata.creationTimestamp ?? "";
      const last = jobs.toSorted((a, b) => created(a).localeCompare(created(b))).at(-1);
      const hasFailed = last !== undefined && jobStatus(last, []).tone === "failed";
      return hasFailed ? { tone: "warning", label: "Last run failed" } : { tone: "ok", label: "Scheduled" };
    }
    default:
      return replicatedStatus(workload as Deployment, pods);
  }
}

function jobStatus({ status }: Job, pods: readonly Status[]): Status {
  const has = (type: string): boolean => isConditionTrue(status, type);
  if (has("Complete")) return { tone: "idle", label: "Completed" };
  if (has("Failed")) return { tone: "failed", label: "Failed" };
  if (has("Suspended")) return { tone: "idle", label: "Suspended" };
  const isStuck = pods.some(isProblem) && !pods.some(({ tone }) => tone === "ok");
  return isStuck ? { tone: "warning", label: "Retrying" } : { tone: "busy", label: "Running" };
}

function replicatedStatus(workload: Deployment, pods: readonly Status[]): Status {
  const kind = workload.kind ?? "";
  const { wanted, available = 0 } = countsOf(kind, workload);
  if (wanted === 0) return { tone: "idle", label: "Stopped" };
  if (pods.filter(({ tone }) => tone === "idle").length === wanted && pods.length === wanted) {
    return { tone: "idle", label: "Completed" };
  }
  if (rolloutState(kind, workload) === undefined) return { tone: "ok", label: "Healthy" };
  const isStuck = workload.status?.conditions?.some(
    ({ type, reason }) => type === "ReplicaFailure" || reason === "ProgressDeadlineExceeded",
  );
  if (isStuck || pods.some(isProblem)) {
    if (available === 0) return { tone: "failed", label: "Failing" };
    return { tone: "warning", label: available >= wanted ? "Update failing" : "Degraded" };
  }
  if (workload.spec.paused) return { tone: "idle", label: "Paused" };
  return { tone: "busy", label: available === 0 ? "Starting" : "Updating" };
}
