import { type HealthState, type Node, type Pod, isNodeReady, summarizePod } from "@trireme/api";
import { classifyPod, deadlinesAt } from "@trireme/diagnosis";
import { isMember, isPrimary } from "@trireme/contracts";

/** From the least to the most urgent. `failed` is only for what needs a person. */
const TONES = ["idle", "ok", "ending", "busy", "warning", "failed"] as const;
export type Tone = (typeof TONES)[number];

export interface Status {
  readonly tone: Tone;
  readonly label: string;
}

export const urgencyOf = ({ tone }: Status): number => TONES.indexOf(tone);
export const isProblem = ({ tone }: Status): boolean => tone === "warning" || tone === "failed";

const FAILURE = /BackOff|Err|OOMKilled|Invalid|Failed|Evicted|ExitCode|Signal|OutOf|Unknown|DeadlineExceeded/;

export function podStatus(pod: Pod, now: number): Status {
  const label = summarizePod(pod).outcome.replace("SchedulingGated", "Waiting");
  if (label === "Terminating") return { tone: "ending", label };
  const { state, reason } = classifyPod(pod, deadlinesAt(now));
  if (state === "completed") return { tone: "idle", label: "Completed" };
  if (state === "serving" && isMember(pod)) return { tone: "ok", label: isPrimary(pod) ? "Primary" : "Standby" };
  if (state === "serving") return { tone: "ok", label };
  if (reason === "Unschedulable") return { tone: "warning", label: reason };
  const tone = state === "starting" ? "busy" : state === "unstable" ? "warning" : "failed";
  return { tone, label: label !== "Running" ? label : reason === "CrashLoop" ? "Restarting" : "Not ready" };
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
