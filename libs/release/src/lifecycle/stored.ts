/**
 * Reads and writes `status.release`. During an upgrade, a controller of 0.5.0 may become the leader again. So the stored
 * form keeps the fields from which that version infers the kind, and has only the steps that it can continue.
 */
import type { ProjectRelease, ProjectStatus } from "@trireme/api";
import type { Release, ReleaseKind, ReleaseStep } from "./states.ts";

/** Returns the release of a Project, or of a status that is about to be written. Undefined if the last one has settled. */
export function releaseIn({ status }: { readonly status?: ProjectStatus | undefined }): Release | undefined {
  const stored = status?.release;
  if (stored === undefined) return undefined;
  const { kind: _kind, isRollback: _isRollback, ...fields } = stored;
  const { data, hasSuperseded = false, removesOrphans = false, returnsTo, stays, ...shared } = fields;
  const deferred = stored.held?.filter(isDeferred) ?? [];
  const progress = {
    ...shared,
    step: stepOf(stored),
    ...(deferred.length > 0 && { deferred, held: stored.held!.filter((one) => !isDeferred(one)) }),
    ...(data?.stopping && { stopping: data.stopping }),
  };
  const kind = (stored.kind as ReleaseKind | undefined) ?? inferredKind(stored);
  if (kind === "AutomaticRollback") return { ...progress, kind, returnsTo: returnsTo! };
  if (kind === "Reinstatement") return { ...progress, kind, finalMessage: stays! };
  return { ...progress, kind, hasSuperseded, removesOrphans };
}

/** Returns the kind of a release that 0.5.0 has begun. That version never changes the kind of a checkpoint in place. */
function inferredKind({ isRollback, returnsTo, stays }: ProjectRelease): ReleaseKind {
  if (stays !== undefined) return "Reinstatement";
  if (returnsTo !== undefined) return "AutomaticRollback";
  return isRollback ? "Rollback" : "Update";
}

/** The deferred objects are stored in `held`, so that 0.5.0 plans again and applies them before it gives a verdict. */
const isDeferred = (entry: string): boolean => entry.includes("/");

function stepOf({ data, hasSwitched, held, obsolete, step }: ProjectRelease): ReleaseStep {
  if (step === "Verify" && hasSwitched && held?.some(isDeferred)) return "Switch";
  if (step !== "Plan") return step as ReleaseStep;
  if (data?.type === "Backup" || data?.type === "Restore") return data.type;
  return data === undefined && obsolete === undefined ? "Plan" : "Replan";
}

/** Returns the stored form of a release. {@link releaseIn} is its inverse. */
export function storedRelease({ deferred = [], step, stopping, ...release }: Release): ProjectRelease {
  const held = [...(release.held ?? []), ...deferred];
  const progress = { ...storedStep(step, stopping), ...(held.length > 0 && { held }) };
  if (release.kind === "Rollback") return { ...release, ...progress, isRollback: true };
  if (release.kind !== "Reinstatement") return { ...release, ...progress };
  const { finalMessage, ...shared } = release;
  return { ...shared, ...progress, stays: finalMessage };
}

function storedStep(step: ReleaseStep, stopping: string[] | undefined): Pick<ProjectRelease, "step" | "data"> {
  if (step === "Switch") return { step: "Verify" };
  if (step === "Replan") return { step: "Plan", data: { type: "Done" } };
  if (step !== "Backup" && step !== "Restore") return { step };
  return { step: "Plan", data: { type: step, ...(stopping && { stopping }) } };
}
