/**
 * The checkpoint of a release, from which a new leader continues. Code reads and writes it only through
 * `libs/release/src/lifecycle`, which defines its kinds, its steps and their transitions.
 */
import { type Infer, bool, int32, int64, intOrString, list, map, packageOf, ref, str } from "../../schema/message.ts";

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");

export const ProjectSource = trireme.atomic("ProjectSource", {
  secretName: str(1).required(),
  digest: str(2).required(),
});

/** A site that has responded without a server error. */
export const ReleaseEndpoint = trireme("ReleaseEndpoint", {
  service: str(1).neverOmitted().always(),
  port: intOrString(2).always(),
  host: str(3).neverOmitted().always(),
  path: str(4).neverOmitted().always(),
  /** One of `GRADE` in libs/health. */
  grade: int32(5).neverOmitted().always(),
});
export interface ReleaseEndpoint extends Infer<typeof ReleaseEndpoint> {}

export const ReleaseMount = trireme("ReleaseMount", {
  service: str(1).neverOmitted().always(),
  target: str(2).neverOmitted().always(),
  claim: str(3).neverOmitted().always(),
  isReadOnly: bool(4).neverOmitted().always(),
});
export interface ReleaseMount extends Infer<typeof ReleaseMount> {}

/** The mounts that a rollback must keep, and the privileges that it must not exceed. */
export const ReleaseHoldings = trireme("ReleaseHoldings", {
  mounts: list(1, ReleaseMount).neverOmitted().always(),
  privileges: list(2, "string").neverOmitted().always(),
});
export interface ReleaseHoldings extends Infer<typeof ReleaseHoldings> {}

/** The project before a release. */
export const ReleaseBaseline = trireme("ReleaseBaseline", {
  /** The services that existed. An automatic rollback removes the others. */
  services: list(1, "string").neverOmitted().always(),
  /** The workloads that were running. A new version that exits at once has failed, even with code 0. */
  running: list(2, "string").neverOmitted().always(),
  unready: list(3, "string").neverOmitted().always(),
  endpoints: list(4, ReleaseEndpoint).neverOmitted().always(),
  holdings: ref(5, ReleaseHoldings).neverOmitted().always(),
  /** The workloads that the release restarts, each with the time of its restart before, or "". A rollback restores it. */
  restartedAt: map(6, "string"),
});
export interface ReleaseBaseline extends Infer<typeof ReleaseBaseline> {}

/** What a failed release has left running, for the case that its rollback fails too. */
export const ReleaseRemains = trireme("ReleaseRemains", {
  source: ref(1, ProjectSource).always(),
  revision: int64(2).safe().neverOmitted().always(),
  /** The workloads that were ready and answered. */
  working: list(3, "string").neverOmitted().always(),
  /** The services that had failed, or were not applied. */
  others: list(4, "string").neverOmitted().always(),
  /** The tasks that it has run to completion. */
  tasks: list(5, "string").neverOmitted().always(),
});
export interface ReleaseRemains extends Infer<typeof ReleaseRemains> {}

const ReleaseData = trireme("ReleaseData", {
  type: str(1).oneOf("Backup", "Restore", "Done").always(),
  stopping: list(2, "string"),
});

export const ProjectRelease = trireme("ProjectRelease", {
  /** Missing in the checkpoints of 0.5.0. */
  kind: str(1).oneOf("Update", "Rollback", "AutomaticRollback", "Reinstatement"),
  step: str(2).oneOf("Plan", "Clear", "Apply", "Verify", "Prune", "Return", "Done").always(),
  /** Wall-clock milliseconds. */
  startedAt: int64(3).safe().neverOmitted().always(),
  /** The version, which is that of the latest revision. */
  source: ref(4, ProjectSource).always(),
  baseline: ref(5, ReleaseBaseline).always(),
  /** The services that are left as they are. */
  skipped: list(6, "string").neverOmitted().always(),
  /** The workloads that the release changes, or that differ from the last good revision. */
  changed: list(7, "string").neverOmitted().always(),
  /** The workloads that are replaced even if they are unchanged. */
  stale: list(8, "string"),
  /** Set by each accepted plan: the uids of the members that must be gone before the version is applied. */
  obsolete: list(9, "string"),
  /** The completed tasks that are not applied. */
  omitted: list(10, "string"),
  /** The names of the workloads that wait for tasks, and the `KIND/NAME` of the objects that wait for the switch. */
  held: list(11, "string"),
  /** The applied form of each workload, by kind and name. Only a workload that still has it is evaluated. */
  stamps: map(12, "string"),
  /** Set once a release has failed and is to be rolled back. */
  remains: ref(13, ReleaseRemains),
  /** The part of the step `Plan`. */
  data: ref(14, ReleaseData),

  // The members of the union. `kind` selects among them.
  hasSuperseded: bool(15),
  removesOrphans: bool(16),
  isRollback: bool(17),
  returnsTo: int64(18).safe(),
  stays: str(19),

  /** Set once the pods have passed for which routes have waited. The next release keeps it until its first change. */
  hasSwitched: bool(20),
});
export interface ProjectRelease extends Infer<typeof ProjectRelease> {}
