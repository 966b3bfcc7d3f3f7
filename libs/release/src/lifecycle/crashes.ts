/** A release ends after seconds, so a good revision may still crash. It is then no target of a rollback. Pure. */
import { type Pod, type ProjectRevision, controllerOf } from "@trireme/api";
import { ownerOf } from "@trireme/compose";
import { classifyPod, deadlinesAt } from "@trireme/diagnosis";

/** A problem that begins this soon after a good release, or after another change, may be its result. */
export const PROBATION_MS = 900_000;
/** Bounds the services that a revision and its messages name. */
export const MAX_CRASHED = 10;

/**
 * Records the crashed services of the current revision, if it is good. `pods` are those of the project. A service
 * leaves the record once it has run for a whole probation, since an outage of its database may have caused the crashes.
 */
export function withCrashes(history: readonly ProjectRevision[], pods: readonly Pod[], now: number): ProjectRevision[] {
  const latest = history.at(-1);
  if (latest?.outcome !== "good") return [...history];
  const { crashed: earlier = [], ...entry } = latest;
  const present = pods.filter((pod) => !pod.metadata.deletionTimestamp && controllerOf(pod)?.kind !== "Job");
  const found = present.flatMap((pod) => (hasCrashed(pod, latest, now) ? (ownerOf(pod) ?? []) : []));
  const hasRecovered = (service: string): boolean => {
    const own = present.filter((pod) => ownerOf(pod) === service);
    return own.length > 0 && own.every((pod) => isStable(pod, now));
  };
  const names = new Set([...earlier.filter((service) => !hasRecovered(service)), ...found]);
  const crashed = [...names].slice(0, MAX_CRASHED).toSorted();
  return history.with(-1, { ...entry, ...(crashed.length > 0 && { crashed }) });
}

/** Whether a pod that is newer than the revision keeps crashing or has ended, with an exit within its probation. */
function hasCrashed(pod: Pod, { durationSeconds = 0, time }: ProjectRevision, now: number): boolean {
  const { container, reason } = classifyPod(pod, deadlinesAt(now));
  if (reason !== "CrashLoop" && reason !== "Exited") return false;
  const exit = container?.state?.terminated ?? container?.lastState?.terminated;
  const afterMs = Date.parse(exit?.finishedAt ?? "") - Date.parse(time) - 1000 * durationSeconds;
  return Date.parse(pod.metadata.creationTimestamp ?? "") >= Date.parse(time) && afterMs > 0 && afterMs <= PROBATION_MS;
}

function isStable(pod: Pod, now: number): boolean {
  const { state } = classifyPod(pod);
  const starts = (pod.status?.containerStatuses ?? []).map((one) => Date.parse(one.state?.running?.startedAt ?? ""));
  return state === "completed" || (state === "serving" && starts.every((start) => start + PROBATION_MS <= now));
}

/** Returns a clause such as `worker crashed soon after the release of revision 2`. */
export function describeCrashes({ crashed = [], revision }: ProjectRevision): string {
  return `${crashed.join(", ")} crashed soon after the release of revision ${revision}`;
}
