/** The input and the result of a step, and the changes to a Project's status that all steps share. Pure. */
import {
  type KubeObject,
  type Pod,
  type Project,
  type ProjectProblem,
  type ProjectStatus,
  findCondition,
  formatTime,
} from "@trireme/api";
import type { ProjectVersion } from "@trireme/compose";
import { PART_OF_LABEL, isDisposable, isOnLostNode } from "@trireme/contracts";
import {
  DEFAULT_TIMEOUT_MS,
  GRACE,
  type Ending,
  type Release,
  type ReleaseStep,
  UNSETTLED,
  isRolledOut,
  phaseOf,
  releaseIn,
  storedRelease,
} from "@trireme/release";
import type { PinChange } from "./pins.ts";

export interface Decision {
  /** Deleted before the status is written, each with its uid as a precondition. */
  readonly deletions?: readonly KubeObject[];
  /** The pods that are deleted without the confirmation of their node. */
  readonly abandoned?: readonly Pod[];
  /** Merge patches of members, sent before the deletions. */
  readonly patches?: readonly { readonly object: KubeObject; readonly body: object }[];
  readonly pins?: readonly PinChange[];
  /** The names of the PersistentVolumes that become read-only. */
  readonly readOnlyFolders?: readonly string[];
  /** The pods whose readiness gate opens. */
  readonly admitted?: readonly Pod[];
  readonly status?: ProjectStatus;
  /** When to repeat the step if no event arrives. Undefined if the step is complete. */
  readonly recheckMs?: number;
}

/** The input of every step. */
export interface Moment {
  readonly project: Project;
  /** Wall-clock milliseconds. */
  readonly now: number;
  /** Monotonic milliseconds since this leader began the step. */
  readonly stepMs: number;
}

/** The input of the steps between `Accept` and `Done`. */
export interface InRelease extends Moment {
  readonly release: Release;
  readonly version: ProjectVersion;
}

export const RECHECK_MS = 1000;
/** How long a deletion is repeated. A webhook or a policy may refuse it for ever. */
export const REFUSED_MS = 60_000;
/** An outage of the control plane uses up a timeout, so a leader watches at least this long before it applies one. */
const MIN_WATCH_MS = 30_000;
export const MAX_PROBLEMS = 20;

/** Returns the objects whose deletion has not been requested yet. */
export const pending = (objects: readonly KubeObject[]): KubeObject[] =>
  objects.filter(({ metadata }) => !metadata.deletionTimestamp);

/** Returns the project's terminating pods on nodes that are down, if nothing depends on their end. */
export function abandonedAmong(pods: readonly Pod[]): Pod[] {
  const terminating = pods.filter(
    ({ metadata }) => metadata.labels?.[PART_OF_LABEL] && metadata.deletionGracePeriodSeconds,
  );
  return terminating.filter((pod) => isOnLostNode(pod) && isDisposable(pod));
}

/** Returns the workloads of the tasks that a release leaves out. */
export const omittedAmong = (members: readonly KubeObject[], { omitted }: Release): KubeObject[] =>
  members.filter((one) => isRolledOut(one) && omitted?.includes(one.metadata.name));

/** Whether the last release may have applied objects, and its verdict or its rollback is still to come. */
export const isUnderWay = (project: Project): boolean =>
  !["Prune", "Done"].includes(releaseIn(project)?.step ?? "Done");

/** Whether the last release has deleted members, and has not replaced them. It may have timed out meanwhile. */
export const awaitsDeletions = (project: Project): boolean => Boolean(releaseIn(project)?.obsolete?.length);

/** Returns a release that begins to change members. Before its first plan, a switch is that of the superseded one. */
export function withoutInheritedSwitch(release: Release): Release {
  const { hasSwitched: _inherited, ...own } = release;
  return release.obsolete === undefined ? own : release;
}

/** Returns the step of the release, or `Accept` for a spec that has no release yet. */
export function currentStep(project: Project | undefined): ReleaseStep | "Accept" {
  if (project === undefined || project.metadata.deletionTimestamp !== undefined) return "Done";
  if (project.status?.observedGeneration !== project.metadata.generation) return "Accept";
  // A removal needs no checkpoint: it repeats this step until nothing is left.
  if (project.status?.phase === "Removing") return "Accept";
  return releaseIn(project)?.step ?? "Done";
}

/** Returns the time that counts against the timeout of a release, and that timeout. */
export function timeBudget({ project, release, now, stepMs }: InRelease): { elapsedMs: number; timeoutMs: number } {
  const wantedMs = (project.spec.timeoutSeconds ?? 0) * 1000 || DEFAULT_TIMEOUT_MS;
  const timeoutMs = Math.max(wantedMs, release.kind === "AutomaticRollback" ? GRACE.rollback.ms : 0);
  return { timeoutMs, elapsedMs: stepMs < MIN_WATCH_MS ? stepMs : Math.max(stepMs, now - release.startedAt) };
}

/** Returns the status with which a release enters a step. */
export function advance(moment: Moment, release: Release, change: ProjectStatus = {}): ProjectStatus {
  const message =
    release.kind === "AutomaticRollback"
      ? `the release failed; rolling back ${moment.project.metadata.name} to revision ${release.returnsTo}`
      : "";
  return withConditions(moment, false, {
    ...moment.project.status,
    phase: phaseOf(release),
    message,
    release: storedRelease(release),
    ...change,
  });
}

/** Returns the final status. After a failure, new pods stay gated and the next release inherits the baseline. */
export function finish(moment: Moment, phase: Ending, message: string, change: ProjectStatus = {}): ProjectStatus {
  const { rollbackRevision: _stale, ...before } = moment.project.status ?? {};
  const { release: _release, gatedServices, ...status } = { ...before, ...change };
  const unsettled = UNSETTLED.includes(phase) ? releaseIn(moment.project) : undefined;
  const kept = unsettled && {
    release: storedRelease({ ...unsettled, step: "Done" }),
    ...(gatedServices && { gatedServices }),
  };
  return withConditions(moment, true, { ...status, phase, message, ...kept });
}

export function withConditions({ project, now }: Moment, isFinished: boolean, status: ProjectStatus): ProjectStatus {
  const { phase: reason = "", message = "" } = status;
  const observedGeneration = project.metadata.generation ?? 0;
  const released = isFinished ? (reason === "Succeeded" ? "True" : "False") : "Unknown";
  const values = { Finished: isFinished ? "True" : "False", Released: released } as const;
  const conditions = Object.entries(values).map(([type, value]) => {
    const lastTransitionTime = findCondition(project.status, type, value)?.lastTransitionTime ?? formatTime(now);
    return { type, status: value, reason, message, observedGeneration, lastTransitionTime };
  });
  return { ...status, observedGeneration, conditions };
}

export function withProblems({ status }: Project, problems: readonly ProjectProblem[]): ProjectProblem[] {
  const all = [...(status?.problems ?? []), ...problems];
  return [...new Map(all.map((one) => [one.message, one])).values()].slice(0, MAX_PROBLEMS);
}
