/** Decides the undo of an import, which changed the data of volumes and not their objects. */
import { type KubeObject, type PersistentVolumeClaim, jsonEqual } from "@trireme/api";
import { type ReplaceRequest, replaceRequestOf } from "@trireme/contracts";
import type { ChangeObjects } from "../changes.ts";
import { withField } from "./fields.ts";
import { type Decision, refusal } from "./revert.ts";
import { builtInKind, describeChanged, desiredState } from "./state.ts";

const requestOf = (claim: KubeObject) => replaceRequestOf(claim as PersistentVolumeClaim);

/** Returns a request for the folders that the change has replaced, or undefined if it is another kind of change. */
export function decideVolumeUndo(objects: ChangeObjects, live?: KubeObject): Decision | undefined {
  const { change, before, after } = objects;
  if (!before || !after || !live || builtInKind(live) !== "PersistentVolumeClaim") return undefined;
  if (jsonEqual(requestOf(before), requestOf(after))) return undefined;
  // Reverting the removal of a request would run it again.
  const done = requestOf(after) ?? requestOf(before);
  if (done === undefined) return undefined;
  const name = describeChanged(objects);
  if (requestOf(live) !== undefined) return refusal(`${name} is busy with a restore, import or move.`);
  if (done.source === "move" || done.source === "class")
    return refusal(`A move changes no data. To move ${name} back, use tri volume move.`);
  const { uid = "", resourceVersion } = live.metadata;
  const request: ReplaceRequest = {
    id: `undo-${resourceVersion}`,
    source: "kept",
    ref: done.id,
    ...(done.others && { others: done.others }),
  };
  const current = desiredState(live);
  const desired = withField(current, ["spec", "replace"], request);
  const volumes = [live.metadata.name, ...(done.others ?? [])].join(", ");
  const loss = `The data of ${volumes} returns to its state before this change, and the pods restart. The present data is kept for a day, unless its node runs short of disk space.`;
  return {
    steps: [{ verb: "update", object: { ...change.object, uid }, current, desired }],
    losses: [loss],
    conflicts: [],
  };
}
