import {
  type HealthState,
  type Node,
  type Pod,
  findCondition,
  isNodeReady,
  isPodReady,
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

const HEALTH_TONES: Readonly<Record<HealthState, Tone>> = {
  Stopped: "idle",
  Healthy: "ok",
  Starting: "busy",
  Unknown: "idle",
  Slow: "warning",
  Degraded: "warning",
  Down: "failed",
};
const HEALTH_LABELS: Readonly<Record<string, string>> = {
  "Job Stopped": "Completed",
  "CronJob Healthy": "Scheduled",
  "CronJob Degraded": "Last run failed",
};

/** Returns the status for a state in a HealthReport. `kind` is that of a workload. */
export function healthStatus(state = "Unknown", kind = ""): Status {
  return { tone: HEALTH_TONES[state as HealthState] ?? "idle", label: HEALTH_LABELS[`${kind} ${state}`] ?? state };
}
