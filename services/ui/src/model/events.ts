import type { Project } from "@trireme/api";
import { subjectInFile } from "@trireme/contracts";
import { messageInFile, probeFailure, schedulingCause } from "@trireme/diagnosis";
import type { EventEntry, HistoryEntry } from "@trireme/history";
import { PROJECTS } from "./kinds.ts";

/** A container that is not ready this soon after its start may still be starting. */
const START_MS = 60_000;

export const isScaling = ({ reason }: EventEntry): boolean => reason === "SuccessfulRescale";

/** Whether an entry is described in the terms of a compose file, and not with the kinds of Kubernetes. */
function isInProject({ object }: Pick<HistoryEntry, "object">, projects: readonly Project[]): boolean {
  return projects.some(({ metadata }) => metadata.name === (object.namespace ?? object.name));
}

/** Names the object of an event or a change. */
export function subjectOf(entry: Pick<HistoryEntry, "object">, projects: readonly Project[]): string {
  return isInProject(entry, projects) ? subjectInFile(entry.object) : `${entry.object.kind} ${entry.object.name}`;
}

export function messageOf(event: EventEntry, projects: readonly Project[]): string {
  if (isInProject(event, projects)) return messageInFile(event);
  return event.reason === "FailedScheduling" ? schedulingCause(event.message) : event.message;
}

/** Returns the events that are not routine: scaling, and the warnings that no other row of a timeline explains. */
export function notableOf(events: readonly EventEntry[]): EventEntry[] {
  const starts = Map.groupBy(
    events.filter(({ reason }) => reason === "Started"),
    ({ object }) => object.uid,
  );
  const isStarting = ({ reason, message, object, time }: EventEntry): boolean => {
    const own = starts.get(object.uid) ?? [];
    // A pod waits for a moment in each restore, and whenever another pod must make room.
    if (reason === "FailedScheduling") return own.some((start) => time <= start.time && start.time < time + START_MS);
    const probe = reason === "Unhealthy" ? probeFailure(message).probe : undefined;
    // A start that never succeeds ends with a post-mortem.
    if (probe !== "readiness") return probe === "startup";
    return own.some((start) => start.time <= time && time < start.time + START_MS);
  };
  // The row of a release already shows its rollback.
  const isRollback = ({ object, reason }: EventEntry): boolean =>
    object.kind === PROJECTS.kind && reason === "RolledBack";
  return events.filter((one) => isScaling(one) || (one.severity === "Warning" && !isStarting(one) && !isRollback(one)));
}
