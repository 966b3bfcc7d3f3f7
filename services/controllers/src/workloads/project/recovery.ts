/** A failed release that stays in place can still become good, as after a slow start. Pure. */
import { type Project, type ProjectRevision } from "@trireme/api";
import { releaseIn } from "@trireme/release";
import { withOutcome } from "./history.ts";
import { type Decision, type Moment, finish } from "./release.ts";

/** The interval between proofs. A site can recover without an event, and events must not multiply the cost. */
export const PROOF_MS = 15_000;

/** Whether the current revision was applied, has failed, and is not good yet. */
export function mayRecover(project: Project | undefined): project is Project {
  if (project?.status?.phase !== "Failed" || project.spec.suspend || project.metadata.deletionTimestamp) return false;
  const { kind, stamps } = releaseIn(project) ?? {};
  const { outcome = "failed" } = project.status.revisions?.at(-1) ?? {};
  return outcome === "failed" && stamps !== undefined && kind !== "AutomaticRollback";
}

export interface Recovering extends Moment {
  /** The history with the completed tasks, if the revision runs well now. */
  readonly proven: readonly ProjectRevision[] | undefined;
}

/** Deletes nothing, since the user was told that the release had failed. The next release prunes. */
export function decideRecovery(recovering: Recovering): Decision {
  if (recovering.proven === undefined) return { recheckMs: PROOF_MS };
  const revisions = withOutcome(recovering.proven, "good", recovering);
  const message = `revision ${revisions.at(-1)!.revision} is running, and became healthy after its release had failed`;
  return { status: finish(recovering, "Recovered", message, { revisions, problems: [], services: [] }) };
}
