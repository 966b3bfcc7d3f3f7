/**
 * Classifies the messages of containerd, and those whose wording Kubernetes defines. The statuses of Kubernetes' kinds
 * have no field for these causes, and its clients expect its reasons.
 */
import type { Event } from "@trireme/api";

const PULL_FAILURES = new Set(["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"]);

/** Whether a container waits because its image is not on the node and cannot be pulled. */
export function isPullFailure(reason: string | undefined): boolean {
  return PULL_FAILURES.has(reason ?? "");
}

/** Removes the prefix that containerd and runc add to a start error. */
export function withoutRuntimePrefix(message: string): string {
  return message.replace(/^failed to create containerd task: .*container process: /, "");
}

/** Classifies an error of containerd or runc. */
export function runtimeFailure(message = ""): "UnknownUser" | "WrongArchitecture" | undefined {
  if (message.endsWith(": no users found")) return "UnknownUser";
  return /no match for platform|exec format error/.test(message) ? "WrongArchitecture" : undefined;
}

/** Classifies the message of the condition PodScheduled. */
export function schedulingFailure(message = ""): "NoNodes" | "Tainted" | undefined {
  if (message.startsWith("no nodes available")) return "NoNodes";
  return message.includes("taint") ? "Tainted" : undefined;
}

/** The scheduler's reasons that a compose project can meet, and their plain words. Each follows "node(s)". */
const PLAIN_REASONS = [
  ["were unschedulable", "were cordoned"],
  ["had untolerated taint(s)", "were down, unhealthy or reserved"],
  ["didn't match Pod's node affinity/selector", "didn't match the pod's placement"],
  ["didn't match PersistentVolume's node affinity", "didn't have the pod's volume"],
  ["didn't match pod anti-affinity rules", "had a pod that excludes this one"],
  ["didn't satisfy existing pods anti-affinity rules", "had a pod that excludes this one"],
] as const;

/** Returns the scheduler's message for people. Its part on preemption only repeats the cause before it. */
export function schedulingCause(message: string): string {
  let cause = message.replace(/ preemption: .*/s, "");
  for (const [reason, plain] of PLAIN_REASONS) cause = cause.replaceAll(reason, plain);
  return cause.replaceAll(/\bpersistent ?volume(?:claim)?/gi, "volume");
}

/** Whether the message of the condition PodScheduled names a node without room for the pod. */
export function mentionsFullNode(message = ""): boolean {
  return /Insufficient (?:cpu|memory|ephemeral-storage)|Too many pods/.test(message);
}

/** `kind` is in lower case. */
export type CreationFailure =
  | { readonly reason: "RunsAsRoot" }
  | { readonly reason: "MissingObject"; readonly kind: string; readonly name: string }
  | { readonly reason: "MissingKey"; readonly kind: string; readonly name: string; readonly key: string }
  | { readonly reason: "QuotaExceeded"; readonly name: string; readonly resource: string };

/** Classifies the error with which admission has rejected a pod, or a node a container. */
export function creationFailure(message: string): CreationFailure | undefined {
  if (message.includes("container has runAsNonRoot")) return { reason: "RunsAsRoot" };
  const missing = /\b(configmap|secret|serviceaccount) "([\w.-]+)" not found/.exec(message);
  if (missing) return { reason: "MissingObject", kind: missing[1]!, name: missing[2]! };
  const key = /couldn't find key (\S+) in (\w+) [\w-]+\/([\w.-]+)/.exec(message);
  if (key) return { reason: "MissingKey", kind: key[2]!.toLowerCase(), name: key[3]!, key: key[1]! };
  const quota = /exceeded quota: ([\w.-]+), requested: ([^=]+)=/.exec(message);
  return quota ? { reason: "QuotaExceeded", name: quota[1]!, resource: quota[2]! } : undefined;
}

/** Classifies the message of an event Unhealthy. `probe` is readiness, liveness or startup. */
export function probeFailure(message = ""): { probe: string; reason: "Timeout" | "HttpStatus" | undefined } {
  const probe = message.split(" ", 1)[0]!.toLowerCase();
  if (/time(d )?out|deadline/i.test(message)) return { probe, reason: "Timeout" };
  return { probe, reason: message.includes("statuscode") ? "HttpStatus" : undefined };
}

/** Returns the name of the volume in an event about a failed mount or attachment. */
export function failedVolume(message = ""): string | undefined {
  return /volume "?([\w.-]+)/i.exec(message)?.[1];
}

/** Words the message of an event for the user of a compose file. */
export function messageInFile({ message = "", reason }: Pick<Event, "message" | "reason">): string {
  if (reason === "Completed") return "The run has completed";
  if (reason === "BackoffLimitExceeded") return "The run has failed";
  if (reason === "DeadlineExceeded") return "The run was stopped";
  if (reason === "FailedScheduling") return schedulingCause(message);
  if (reason === "FailedMount")
    return message.replace(/^MountVolume\.\w+ failed for volume (\S+) :/, "Cannot mount $1:");
  return reason === "Unhealthy" ? message.replace(/^\w+ probe\b/, "Check") : message;
}
