/** The steps of a copy. Each follows from the status and the objects that exist, and can be repeated. Pure. */
import {
  type Namespace,
  type PersistentVolume,
  type Project,
  type ProjectClone,
  type ProjectCloneStatus,
  type ProjectCloneVolume,
  findCondition,
  formatTime,
  isConditionTrue,
  parseTime,
} from "@trireme/api";
import { type Cutoff, type ErrorReason, isFuture, msUntilExpired } from "@trireme/base";
import {
  RESTORE_SOURCE,
  copyMarkOf,
  expiryOf,
  finishedVerifications,
  isConclusive,
  isFinishedVerification,
  progressOf,
  replaceRequestOf,
} from "@trireme/contracts";
import type { Bound } from "../../shared/claims.ts";
import type { Problem } from "./plan.ts";

export interface Observed {
  /** The project and the name of the copy. */
  readonly source: string;
  /** Read from the API after `namespace`, so an absent one was deleted. */
  readonly clone: ProjectClone | undefined;
  /** The namespace with the name of the copy, which may be anyone's. */
  readonly namespace: Namespace | undefined;
  /** The volumes of all copies that have had this name. */
  readonly volumes: readonly PersistentVolume[];
  /** The claims and the Project in that namespace. */
  readonly claims: ReadonlyMap<string, Bound>;
  readonly project: Project | undefined;
  /** All ProjectClones of the source. */
  readonly siblings: readonly ProjectClone[];
  /** The namespaces of its copies, including those that are being deleted. */
  readonly copies: readonly Namespace[];
  readonly maxCopies: number;
  readonly now: number;
  readonly cutoff: Cutoff;
}

export type Action =
  | { readonly type: "deleteNamespace"; readonly object: Namespace }
  | { readonly type: "deleteVolume"; readonly object: PersistentVolume }
  | { readonly type: "deleteClone"; readonly object: ProjectClone }
  | { readonly type: "createClaim" | "restore"; readonly volume: ProjectCloneVolume }
  /** Permits a volume to read the backups of the claim `from`, or withdraws that. */
  | { readonly type: "grant"; readonly object: PersistentVolume; readonly from: string | null }
  | { readonly type: "plan" | "createNamespace" | "release" | "bind" | "check" };

export interface Decision {
  readonly actions: readonly Action[];
  /** Written after the actions. */
  readonly status?: ProjectCloneStatus;
  readonly requeueAfterMs?: number;
}

/** The id of the request that fills a volume. */
export const RESTORE_ID = "copy";
/** How long a claim may wait for its volume. It includes an outage of the controllers or of a node. */
const BIND_MS = 600_000;
const MAX_MESSAGE_LENGTH = 8000;
/** The failures of a restore that a node without room, or a repository out of reach, does not cause. */
const DAMAGE: readonly (ErrorReason | undefined)[] = ["NoSnapshot", "ResticFailed", "WrongPassword"];

export function decideClone(observed: Observed): Decision {
  const { clone, namespace, now, siblings, source, volumes } = observed;
  const isLive = clone !== undefined && needsCopy(clone);
  const isLeftOver = (object: Namespace | PersistentVolume): boolean => {
    const mark = copyMarkOf(object);
    return mark?.source === source && !(isLive && mark.uid === clone.metadata.uid);
  };
  const actions: Action[] = volumes
    .filter((one) => isLeftOver(one) && one.status?.phase !== "Bound" && !one.metadata.deletionTimestamp)
    .map((object) => ({ type: "deleteVolume", object }));
  if (namespace && isLeftOver(namespace)) {
    if (!namespace.metadata.deletionTimestamp) actions.push({ type: "deleteNamespace", object: namespace });
    return { actions };
  }
  if (clone === undefined) return { actions };
  if (isFinishedVerification(clone))
    return { actions: isSuperseded(clone, siblings, now) ? [...actions, deletion(clone)] : actions };
  const ttlMs = (clone.spec.ttlSeconds ?? 0) * 1000;
  const leftMs = msUntilExpired(expiryOf(clone) - ttlMs, ttlMs, observed.cutoff);
  const step = leftMs > 0 ? nextStep(observed, clone) : end(clone, "it did not finish in time", now);
  return {
    ...step,
    requeueAfterMs: Math.min(leftMs, step.requeueAfterMs ?? leftMs),
    actions: [...actions, ...step.actions],
  };
}

/** Whether a clone still needs its copy. A restored copy stays until it expires; a verification's until it ends. */
function needsCopy({ metadata, spec, status }: ProjectClone): boolean {
  if (metadata.deletionTimestamp !== undefined) return false;
  return status?.completionTime === undefined || (!spec.verify && isConditionTrue(status, "Restored"));
}

const deletion = (object: ProjectClone): Action => ({ type: "deleteClone", object });

/**
 * A project keeps its last verification. Only a verdict replaces a verdict, and one from the future is not the last.
 */
function isSuperseded(clone: ProjectClone, siblings: readonly ProjectClone[], now: number): boolean {
  if (isFuture(parseTime(clone.status?.completionTime ?? "") ?? 0, now)) return true;
  const finished = finishedVerifications(siblings);
  const kept = [finished[0], finished.find(isConclusive)];
  const isThis = (one: ProjectClone | undefined): boolean => one?.metadata.uid === clone.metadata.uid;
  return finished.some(isThis) && !kept.some(isThis);
}

function end(clone: ProjectClone, reason: string, now: number): Decision {
  return clone.spec.verify ? enter(clone, "Failed", reason, now) : { actions: [deletion(clone)] };
}

function nextStep(observed: Observed, clone: ProjectClone): Decision {
  const { namespace, now } = observed;
  const { phase = "Pending", namespaceUID } = clone.status ?? {};
  if (!needsCopy(clone)) return { actions: [] };
  const isOwn = copyMarkOf(namespace)?.uid === clone.metadata.uid;
  if (namespaceUID !== undefined && (!isOwn || namespace?.metadata.deletionTimestamp))
    return end(clone, "its namespace was deleted", now);
  if (isConditionTrue(clone.status, "Restored")) return follow(observed, clone);
  if (namespace !== undefined && !isOwn) {
    if (namespace.metadata.deletionTimestamp) return { actions: [] };
    return enter(
      clone,
      "Refused",
      { message: `the name ${clone.metadata.name} is in use`, fix: "choose another name" },
      now,
    );
  }
  if (phase === "Pending") return admit(observed, clone);
  if (namespace === undefined) return { actions: [{ type: "createNamespace" }] };
  if (namespaceUID === undefined)
    return { actions: [], status: { ...clone.status, namespaceUID: namespace.metadata.uid! } };
  return restore(observed, clone);
}

/** Enforces the limit of copies. Counts started and older requests, so that concurrent requests cannot exceed it. */
function admit({ copies, maxCopies, now, siblings, source }: Observed, clone: ProjectClone): Decision {
  const order = ({ metadata }: ProjectClone): string => `${metadata.creationTimestamp} ${metadata.uid}`;
  const others = siblings.filter(
    (one) =>
      one.metadata.uid !== clone.metadata.uid &&
      Boolean(one.spec.verify) === Boolean(clone.spec.verify) &&
      needsCopy(one) &&
      (one.status?.startTime !== undefined || order(one) < order(clone)),
  );
  const room = (clone.spec.verify ? 1 : maxCopies) - others.length;
  // A finalizer or a grace period lets a removed copy keep its pods, volumes and objects.
  const leaving = copies
    .map((one) => copyMarkOf(one)!)
    .filter(
      ({ uid, verify }) => verify === Boolean(clone.spec.verify) && !others.some((one) => one.metadata.uid === uid),
    );
  if (room > leaving.length) return { actions: [{ type: "plan" }] };
  if (room > 0) return enter(clone, "Pending", `waiting for the removal of ${leaving[0]!.name}`, now);
  if (clone.spec.verify) return enter(clone, "Pending", "waiting for another verification", now);
  const fix = "remove one with `tri down -p NAME`, or allow more with `tri cluster set clones.max-per-project=N`";
  const names = others.map(({ metadata }) => metadata.name).join(", ");
  return enter(clone, "Refused", { message: `${source} may have ${maxCopies} copies, and has: ${names}`, fix }, now);
}

/** A volume can read the project's backups only while no user has a role in the copy. */
function restore({ claims, now, source }: Observed, clone: ProjectClone): Decision {
  const { volumes = [], startTime = "" } = clone.status!;
  const actions: Action[] = [];
  let left = 0;
  for (const planned of volumes) {
    const { claim, volume } = claims.get(planned.name) ?? {};
    const progress = claim && progressOf(claim, RESTORE_ID);
    const isGranted = volume?.metadata.annotations?.[RESTORE_SOURCE] !== undefined;
    if (progress?.phase === "Failed") {
      const message = `volume ${planned.name} was not restored: ${progress.text}`;
      return enter(clone, "Failed", { message, isDamage: DAMAGE.includes(progress.reason) }, now);
    }
    if (volume === undefined && now > parseTime(startTime)! + BIND_MS)
      return enter(clone, "Failed", `volume ${planned.name} got no storage of the class local-path`, now);
    if (volume && (planned.snapshot === undefined || (progress?.phase === "Done" && !isGranted))) continue;
    left += 1;
    if (claim === undefined) actions.push({ type: "createClaim", volume: planned });
    else if (volume === undefined) continue;
    else if (progress?.phase === "Done") actions.push({ type: "grant", object: volume, from: null });
    else if (!isGranted) actions.push({ type: "grant", object: volume, from: `${source}/${planned.name}` });
    else if (!progress && !replaceRequestOf(claim)) actions.push({ type: "restore", volume: planned });
  }
  if (left > 0) return { actions, requeueAfterMs: BIND_MS };
  return { ...enter(clone, "Starting", "", now), actions: [{ type: "release" }] };
}

/** A copy has the outcome of its latest release. */
function follow({ now, project }: Observed, clone: ProjectClone): Decision {
  const { observedGeneration, phase, message = "", problems = [] } = project?.status ?? {};
  const actions: Action[] = clone.spec.verify ? [] : [{ type: "bind" }];
  if (observedGeneration !== project?.metadata.generation || !isConditionTrue(project?.status, "Finished"))
    return { ...enter(clone, "Starting", "", now), actions };
  if (phase !== "Succeeded")
    return { ...enter(clone, "Failed", problems.map((one) => one.message).join("\n") || message, now), actions };
  return clone.spec.verify ? { actions: [{ type: "check" }] } : { ...enter(clone, "Ready", "", now), actions };
}

function enter(clone: ProjectClone, phase: string, why: Problem | string, now: number): Decision {
  return { actions: [], status: inPhase(clone, phase, why, now) };
}

/** Returns the status for a phase. A verification that fails without a sign of damage becomes Inconclusive. */
export function inPhase(
  { spec, status }: ProjectClone,
  wanted: string,
  why: Problem | string,
  now: number,
): ProjectCloneStatus {
  const { message: text, fix, isDamage }: Problem = typeof why === "string" ? { message: why } : why;
  const phase = wanted === "Failed" && spec.verify && !isDamage ? "Inconclusive" : wanted;
  const { completionTime = formatTime(now), message: _, fix: __, ...kept } = status ?? {};
  const values = {
    Restored: phase === "Starting" || isConditionTrue(status, "Restored"),
    Ready: phase === "Ready" || phase === "Verified",
  };
  const conditions = Object.entries(values).map(([type, isTrue]) => {
    const value = isTrue ? "True" : "False";
    const lastTransitionTime = findCondition(status, type, value)?.lastTransitionTime ?? formatTime(now);
    return { type, status: value, reason: phase, message: "", lastTransitionTime };
  });
  const isComplete = ["Ready", "Verified", "Failed", "Inconclusive", "Refused"].includes(phase);
  const message = text.slice(0, MAX_MESSAGE_LENGTH).toWellFormed();
  return {
    ...kept,
    phase,
    conditions,
    ...(message && { message }),
    ...(fix && { fix }),
    ...(isComplete && { completionTime }),
  };
}
