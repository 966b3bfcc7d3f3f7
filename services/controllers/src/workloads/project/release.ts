/** The durable state of a release, and the changes to a Project's status that all steps share. Pure. */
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
import { DEFAULT_TIMEOUT_MS, type Holdings, type VersionSource, isRolledOut } from "@trireme/release";
import type { Endpoint } from "./endpoints.ts";
import type { PinChange } from "./pins.ts";

/**
 * A release runs through these steps in order, and repeats those from `Plan` for the workloads that it has held back.
 * After a failure, `Return` runs them again from `Plan` for the last good revision. A new generation of the spec starts
 * over at `Accept`. Every step can be repeated.
 */
export type Step = "Accept" | "Plan" | "Clear" | "Apply" | "Verify" | "Prune" | "Return" | "Done";

/** The project before a release. */
export interface Baseline {
  /** The services that existed. A rollback removes the others. */
  readonly services: readonly string[];
  /** The workloads that were running. A new version that exits at once has failed, even with code 0. */
  readonly running: readonly string[];
  readonly unready: readonly string[];
  /** Those that responded with a status below 500. */
  readonly endpoints: readonly Endpoint[];
  readonly holdings: Holdings;
  /** The workloads that a release restarts, each with the time of its restart before, or "". A rollback restores it. */
  readonly restartedAt?: Readonly<Record<string, string>>;
}

/** What a failed release has left running, for the case that its rollback fails too. */
export interface Remains {
  readonly source: VersionSource;
  readonly revision: number;
  /** The workloads that were ready and answered. */
  readonly working: readonly string[];
  /** The services that had failed, or were not applied. */
  readonly others: readonly string[];
  /** The tasks that it has run to completion. */
  readonly tasks: readonly string[];
}

/** The content of `status.release`, from which a new leader continues. It belongs to the latest revision. */
export interface Release {
  readonly step: Step;
  /** Wall-clock milliseconds. */
  readonly startedAt: number;
  readonly source: VersionSource;
  readonly baseline: Baseline;
  /** The services that are left as they are. */
  readonly skipped: readonly string[];
  /** The workloads that the release changes, or that differ from the last good revision. */
  readonly changed: readonly string[];
  /** The workloads that are replaced even if they are unchanged. */
  readonly stale?: readonly string[];
  /** Whether it superseded an unfinished release, which must be rolled back if this release is rejected. */
  readonly hasSuperseded?: boolean;
  /** A copy of `spec.removeOrphans`, since the next request overwrites the spec. */
  readonly removesOrphans?: boolean;
  /** The uids of the members that must be gone before the version is applied. */
  readonly obsolete?: readonly string[];
  /** The applied form of each workload, by kind and name. Only a workload that still has it is evaluated. */
  readonly stamps?: Readonly<Record<string, string>>;
  /** The backup or restore within `Plan`. A restore switches once the workloads with the uids `stopping` are gone. */
  readonly data?: { readonly type: "Backup" | "Restore" | "Done"; readonly stopping?: readonly string[] };
  /** Whether the spec requests a rollback. */
  readonly isRollback?: boolean;
  /** The completed tasks that are not applied. */
  readonly omitted?: readonly string[];
  /** Set during the rollback of a failed release: the number of its target. */
  readonly returnsTo?: number;
  /** The workloads that are not applied until the tasks that run now have completed. */
  readonly held?: readonly string[];
  readonly remains?: Remains;
  /** Set while a failed rollback is undone: the final message. */
  readonly stays?: string;
}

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
/** Minimum timeout of a rollback, even if the release had a shorter timeout. */
const MIN_ROLLBACK_MS = 120_000;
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

export const releaseIn = (project: Project): Release | undefined => project.status?.release as Release | undefined;

/** Whether a release returns to an earlier revision, on request or after a failure. It runs no task and takes no backup. */
export const isReturn = ({ isRollback, returnsTo, stays }: Release): boolean =>
  Boolean(isRollback ?? returnsTo ?? stays);

/** Whether the last release may have applied objects, and its verdict or its rollback is still to come. */
export const isUnderWay = (project: Project): boolean =>
  !["Prune", "Done"].includes(releaseIn(project)?.step ?? "Done");

/** Whether the last release has deleted members, and has not replaced them. It may have timed out meanwhile. */
export const awaitsDeletions = (project: Project): boolean => Boolean(releaseIn(project)?.obsolete?.length);

export function currentStep(project: Project | undefined): Step {
  if (project === undefined || project.metadata.deletionTimestamp !== undefined) return "Done";
  if (project.status?.observedGeneration !== project.metadata.generation) return "Accept";
  // A removal needs no checkpoint: it repeats this step until nothing is left.
  if (project.status?.phase === "Removing") return "Accept";
  return releaseIn(project)?.step ?? "Done";
}

/** Returns the time that counts against the timeout of a release, and that timeout. */
export function timeBudget({ project, release, now, stepMs }: InRelease): { elapsedMs: number; timeoutMs: number } {
  const wantedMs = (project.spec.timeoutSeconds ?? 0) * 1000 || DEFAULT_TIMEOUT_MS;
  const timeoutMs = Math.max(wantedMs, release.returnsTo === undefined ? 0 : MIN_ROLLBACK_MS);
  return { timeoutMs, elapsedMs: stepMs < MIN_WATCH_MS ? stepMs : Math.max(stepMs, now - release.startedAt) };
}

/** Returns the status with which a release enters a step. */
export function advance(moment: Moment, release: Release, change: ProjectStatus = {}): ProjectStatus {
  const { step, returnsTo } = release;
  const forward = step === "Verify" ? "Verifying" : step === "Prune" ? "Pruning" : "Applying";
  const isBack = returnsTo !== undefined;
  const message = isBack
    ? `the release failed; rolling back ${moment.project.metadata.name} to revision ${returnsTo}`
    : "";
  const phase = isBack ? "RollingBack" : step === "Return" ? "Verifying" : forward;
  return withConditions(moment, false, {
    ...moment.project.status,
    phase,
    message,
    release: { ...release },
    ...change,
  });
}

type FinalPhase = "Succeeded" | "RolledBack" | "Failed" | "Recovered" | "Interrupted" | "Suspended" | "Removed";

/** Returns the final status. After a failure, new pods stay gated and the next release inherits the baseline. */
export function finish(moment: Moment, phase: FinalPhase, message: string, change: ProjectStatus = {}): ProjectStatus {
  const { rollbackRevision: _stale, ...before } = moment.project.status ?? {};
  const { release: _release, gatedServices, ...status } = { ...before, ...change };
  const unsettled = phase === "Failed" || phase === "Interrupted" ? releaseIn(moment.project) : undefined;
  const kept = unsettled && { release: { ...unsettled, step: "Done" }, ...(gatedServices && { gatedServices }) };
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
