/**
 * The states of a release, and all transitions between them. A state is a kind and a step, such as `Update.Verify`.
 *
 * ```text
 * the steps    Plan ─┬─> Clear ─> Apply ─> Verify ─> Prune ─> Succeeded, or RolledBack
 *                    │     ^                 │
 *                    │     └──── Replan <────┤  once the tasks have completed
 *                    │            ^  ^       │
 *                    │            │  └─── Switch  once the pods have passed for which routes wait
 *                    └─> Backup or Restore
 *
 * the kinds    Update or Rollback ──fails──> Return ─> AutomaticRollback ──fails, and has broken more──> Reinstatement
 * ```
 *
 * A release that ends as `Failed` or `Interrupted` stays in the step `Done` of its kind. A failed one may still recover.
 *
 * The picture shows the longest way to a good version. The table also has the steps that a kind skips, and the failures.
 */
import type { ProjectRelease } from "@trireme/api";

/** Each step can be repeated, so that a new leader continues with it. */
export type ReleaseStep =
  /** Runs a dry run of the version. Only this first plan of a request can refuse it for a node that is down. */
  | "Plan"
  /** Waits for the backup before a change that may migrate data. */
  | "Backup"
  /** Waits for the restore that the spec requests. */
  | "Restore"
  /** Plans again, since the data, the tasks or the members have changed. */
  | "Replan"
  /** Deletes the members that are in the way, and waits until their pods are gone. */
  | "Clear"
  | "Apply"
  /** Evaluates the applied workloads until there is a verdict. */
  | "Verify"
  /** Applies the routes that have waited for their pods, and waits for the proxies. It happens at most once. */
  | "Switch"
  /** Deletes the objects that have left the version, which is good by now. */
  | "Prune"
  /** Checks that the return from a failed release is safe. */
  | "Return"
  /** The release has failed or was interrupted. It keeps its checkpoint, since the next one inherits the baseline. */
  | "Done";

type MemberOfUnion = "hasSuperseded" | "removesOrphans" | "isRollback" | "returnsTo" | "stays";

interface Progress extends Readonly<Omit<ProjectRelease, "kind" | "step" | "data" | "held" | MemberOfUnion>> {
  readonly step: ReleaseStep;
  /** The workloads that are not applied until the tasks that run now have completed. */
  readonly held?: string[];
  /** The objects that get their final form only in or after the step `Switch`, by kind and name. */
  readonly deferred?: string[];
  /** In the step `Restore`: the uids of the workloads that must be gone before the data is switched. */
  readonly stopping?: string[] | undefined;
}

/** A release that a spec has requested: of a new or repeated version, or of an earlier revision. */
export interface RequestedRelease extends Progress {
  readonly kind: "Update" | "Rollback";
  /** Whether it has superseded an unfinished release, which must be rolled back if this one is refused. */
  readonly hasSuperseded: boolean;
  /** A copy of `spec.removeOrphans`, since the next request overwrites the spec. */
  readonly removesOrphans: boolean;
}

/** The return from a requested release that has failed. */
export interface AutomaticRollback extends Progress {
  readonly kind: "AutomaticRollback";
  /** The number of its target. */
  readonly returnsTo: number;
}

/** The return to those services of a failed version that worked, after its rollback has broken them. */
export interface Reinstatement extends Progress {
  readonly kind: "Reinstatement";
  /** The message with which it ends, whatever its result. */
  readonly finalMessage: string;
}

export type Release = RequestedRelease | AutomaticRollback | Reinstatement;
export type ReleaseKind = Release["kind"];

/** The final values of `status.phase`. */
export type Ending = "Succeeded" | "RolledBack" | "Failed" | "Recovered" | "Interrupted" | "Suspended" | "Removed";

export type ReleaseState = `${ReleaseKind}.${ReleaseStep}` | Ending | "Removing";

/** The endings that leave a release in the step `Done`. The others remove it from the status. */
export const UNSETTLED: readonly Ending[] = ["Failed", "Interrupted"];

/**
 * A new spec ends any state, and leads to one of these. A spec that cannot be read instead fails a release that has no
 * verdict yet, but lets an automatic rollback continue. A removal is no release: it repeats `Removing` until it is
 * `Removed` or `Failed`.
 */
export const FIRST_STATES: readonly ReleaseState[] = [
  "Update.Plan",
  "Rollback.Plan",
  "Failed",
  "Suspended",
  "Removing",
  "Removed",
];

const REQUESTED = ["Update", "Rollback"] as const;
const PROVING = [...REQUESTED, "AutomaticRollback"] as const;
const ALL = [...PROVING, "Reinstatement"] as const;
const APPLYING = ["Plan", "Replan", "Clear", "Apply", "Verify"] as const;
const ON_DATA = ["Backup", "Restore"] as const;

/** The target is a step of the same kind, or a whole state. */
type Row = readonly [kinds: readonly ReleaseKind[], from: readonly ReleaseStep[], to: ReleaseStep | ReleaseState];

const TRANSITIONS: readonly Row[] = [
  // The plan is accepted, and the data comes first.
  [REQUESTED, ["Plan"], "Backup"],
  [REQUESTED, ["Plan"], "Restore"],
  [REQUESTED, ON_DATA, "Replan"],
  // The plan is accepted, with or without members that are in the way.
  [ALL, ["Plan", "Replan"], "Clear"],
  [ALL, ["Plan", "Replan", "Clear"], "Apply"],
  [ALL, ["Apply"], "Verify"],
  // The tasks have completed for which workloads were held back.
  [ALL, ["Verify"], "Replan"],
  // The pods have passed for which routes were held back. The next plan drops the old ports.
  [ALL, ["Verify"], "Switch"],
  [ALL, ["Switch"], "Replan"],
  // The version is good.
  [PROVING, ["Verify"], "Prune"],
  [REQUESTED, ["Prune"], "Succeeded"],
  [["AutomaticRollback"], ["Prune"], "RolledBack"],

  // The release has failed, and there is a revision to return to.
  [REQUESTED, [...APPLYING, ...ON_DATA], "Return"],
  [REQUESTED, ["Return"], "AutomaticRollback.Plan"],
  // The old version fails where the new one worked.
  [["AutomaticRollback"], APPLYING, "Reinstatement.Plan"],
  // It is refused, or it stays. A reinstatement always ends so.
  [ALL, APPLYING, "Failed"],
  [REQUESTED, [...ON_DATA, "Return"], "Failed"],
  // A route is refused. Nothing is undone, since the pods have passed.
  [ALL, ["Switch"], "Failed"],
  // The version runs, but a deletion keeps failing.
  [PROVING, ["Prune"], "Failed"],
  // A user has cancelled the release, or has changed one of its workloads by hand.
  [REQUESTED, ON_DATA, "Interrupted"],
  [PROVING, ["Verify"], "Interrupted"],

  // A deletion on which the release has timed out is complete.
  [ALL, ["Done"], "Replan"],
  // All services of a version that has stayed work now.
  [[...REQUESTED, "Reinstatement"], ["Done"], "Recovered"],
];

const STEPS: readonly string[] = [...APPLYING, ...ON_DATA, "Switch", "Prune", "Return", "Done"] satisfies ReleaseStep[];
const isStep = (target: ReleaseStep | ReleaseState): target is ReleaseStep => STEPS.includes(target);

export const stateName = ({ kind, step }: Pick<Release, "kind" | "step">): ReleaseState => `${kind}.${step}`;

/** Returns the other states that a release can enter next, unless the spec changes. */
export function nextStates({ kind, step }: Pick<Release, "kind" | "step">): ReleaseState[] {
  const rows = TRANSITIONS.filter(([kinds, from]) => kinds.includes(kind) && from.includes(step));
  return rows.map(([, , to]) => (isStep(to) ? stateName({ kind, step: to }) : to));
}

/** Returns the `status.phase` of a release that has not ended. */
export function phaseOf({ kind, step }: Release): "Applying" | "Verifying" | "Pruning" | "RollingBack" {
  if (kind === "AutomaticRollback") return "RollingBack";
  if (step === "Verify" || step === "Switch" || step === "Return") return "Verifying";
  return step === "Prune" ? "Pruning" : "Applying";
}

export const isRequested = (release: Release): release is RequestedRelease =>
  release.kind === "Update" || release.kind === "Rollback";

/** Whether a release returns to a revision that has run before. It repeats no completed task. */
export const isReturn = ({ kind }: Release): boolean => kind !== "Update";

/** Whether the workloads are as the last finished release has left them, so that a refusal needs no rollback. */
export const hasChangedNothing = (release: Release): boolean =>
  isRequested(release) && !release.hasSuperseded && release.obsolete === undefined;
