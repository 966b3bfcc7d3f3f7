/** Decides the undo of a create or an update. */
import { type KubeObject, type StatefulSet, isStricter, podSecurityPolicy } from "@trireme/api";
import { keyOfField } from "@trireme/release";
import type { ChangeObjects } from "../changes.ts";
import { type Path, differences, fieldAt, formatPaths, overlaps, withFieldsOf } from "./fields.ts";
import {
  builtInKind,
  describeChanged,
  desiredState,
  driftOf,
  isInProject,
  recordedState,
  revertedStatus,
} from "./state.ts";
import type { UndoPlan } from "./types.ts";

const ENFORCE = "pod-security.kubernetes.io/enforce";

export type Decision = Omit<UndoPlan, "change" | "command"> & { readonly isDone?: boolean };

export function refusal(...conflicts: string[]): Decision {
  return { steps: [], losses: [], conflicts };
}

/** A refusal that does not prevent the undo of the other changes of a command. */
export function nothingLeft(...conflicts: string[]): Decision {
  return { ...refusal(...conflicts), isDone: true };
}

/** `later` has the changes of the object since, newest first. */
export function decideRevert(
  objects: ChangeObjects,
  live: KubeObject | undefined,
  later: readonly ChangeObjects[],
): Decision {
  const { change, before, after, managedFields } = objects;
  const name = describeChanged(objects);
  const format = isInProject(objects) ? formatKeys : formatPaths;
  if (live === undefined || live.metadata.deletionTimestamp !== undefined) {
    const reason = `${name} has been deleted since.`;
    return before === undefined ? nothingLeft(reason) : refusal(`${reason} Undo the deletion first.`);
  }
  const current = desiredState(live);
  const object = { ...change.object, uid: live.metadata.uid ?? "" };
  if (before === undefined && object.uid !== change.object.uid) {
    return refusal(`${name} has been deleted and created again since.`);
  }
  // A controller may have changed other fields since.
  const isLeft = (path: Path): boolean => changedFields(before, after).some((other) => overlaps(path, other));
  if (before !== undefined && !changedFields(before, live).some(isLeft)) {
    return nothingLeft(`${name} is already as it was before this change.`);
  }
  // The comparison decides, not the history: the history may lag, and a later change may have been undone.
  const drift = driftOf(after!, live);
  const authorOf = (path: Path): ChangeObjects["change"] | undefined =>
    later.find((one) => changedFields(one.before, one.after).some((other) => overlaps(path, other)))?.change;
  const edited = drift.filter((path) => !authorOf(path)?.bySystem);
  if (edited.length > 0) {
    const author = edited.map(authorOf).find(Boolean);
    const fix = author === undefined ? "" : ` Undo change ${author.id} of ${author.user || "an unknown user"} first.`;
    return refusal(`${name} has changed since, in ${format(edited)}.${fix}`);
  }
  if (before === undefined) {
    const losses = builtInKind(live) === "PersistentVolumeClaim" ? [`${name} is deleted with its data.`] : [];
    return { steps: [{ verb: "delete", object, current }], losses, conflicts: [] };
  }
  const changed = changedFields(before, after);
  const kept = changed.filter((path) => drift.some((other) => overlaps(path, other)));
  const reverted = changed.filter((path) => !kept.includes(path));
  const desired = desiredState(withFieldsOf(current, before, reverted));
  const losses = kept.length === 0 ? [] : [`A controller has since set ${format(kept)} of ${name}, which stays.`];
  if (differences(current, desired).length === 0) return nothingLeft(...losses, `Nothing is left to undo in ${name}.`);
  const obstacle = irreversible(current, reverted) ?? weakenedSecurity(current, desired);
  if (obstacle !== undefined) return refusal(`${name} ${obstacle}.`);
  if (deletesClaims(current, desired)) losses.push(`${name} deletes the claims of the replicas that it loses.`);
  const status = revertedStatus(before, after);
  return { steps: [{ verb: "update", object, current, desired, status, managedFields }], losses, conflicts: [] };
}

/** Returns the keys of a compose file that set these fields. */
function formatKeys(paths: readonly Path[]): string {
  return [...new Set(paths.map((path) => keyOfField(path.join("."))))].join(", ");
}

function deletesClaims(current: KubeObject, desired: KubeObject): boolean {
  if (builtInKind(current) !== "StatefulSet") return false;
  const { replicas = 1, persistentVolumeClaimRetentionPolicy: policy } = (desired as StatefulSet).spec;
  return policy?.whenScaled === "Delete" && replicas < ((current as StatefulSet).spec.replicas ?? 1);
}

/** Explains an undo that would remove or lower the Pod Security level that confines the users of a Namespace. */
function weakenedSecurity(current: KubeObject, desired: KubeObject): string | undefined {
  if (builtInKind(current) !== "Namespace") return undefined;
  const from = current.metadata.labels ?? {};
  const to = desired.metadata.labels ?? {};
  const now = enforcedBy(from);
  const next = enforcedBy(to);
  const changed = [ENFORCE, `${ENFORCE}-version`].filter((key) => from[key] !== to[key]);
  const isRemoved = changed.some((key) => to[key] === undefined);
  const isWeaker = isRemoved || isStricter(now.level, next.level) || next.minor < now.minor;
  if (now.level === "privileged" || !isWeaker) return undefined;
  const labels = changed.map((key) => (to[key] === undefined ? `${key}-` : `${key}=${to[key]}`));
  const command = `kubectl label --overwrite namespace ${current.metadata.name} ${labels.join(" ")}`;
  return `enforces the Pod Security level ${now.level}, which this undo would weaken. If that is intended, run \`${command}\``;
}

function enforcedBy(labels: Readonly<Record<string, string>>) {
  const open = { level: "privileged", version: "latest" } as const;
  const { level, version } = podSecurityPolicy(labels, { enforce: open, audit: open, warn: open }).policy.enforce;
  return { level, minor: version === "latest" ? Infinity : Number(version.slice("v1.".length)) };
}

function changedFields(before: KubeObject | undefined, after: KubeObject | undefined): Path[] {
  return before === undefined || after === undefined ? [] : differences(recordedState(before), recordedState(after));
}

/** Explains the common changes that the API accepts in one direction only. The server rejects the others. */
function irreversible(current: KubeObject, reverted: readonly Path[]): string | undefined {
  const kind = builtInKind(current);
  const touches = (...path: string[]): boolean => reverted.some((other) => overlaps(path, other));
  if (kind === "PersistentVolumeClaim" && touches("spec", "resources")) return "cannot shrink";
  const isImmutable = ["ConfigMap", "Secret"].includes(kind) && fieldAt(current, ["immutable"]) === true;
  if (isImmutable && (touches("immutable") || touches("data") || touches("binaryData"))) {
    return "is immutable: delete it and create it again";
  }
  return undefined;
}
