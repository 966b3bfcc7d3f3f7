/** Restores of projects. `kubectl explain projectrestore` describes the fields. */
import { type Infer, bool, list, map, packageOf, ref, str, time } from "../../schema/message.ts";
import { Condition, ObjectMeta } from "../../schema/meta.ts";

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");

export const ProjectRestoreSpec = trireme("ProjectRestoreSpec", {
  backup: str(1),
  volumes: list(2, "string"),
  mixInstants: bool(3),
  nodes: map(4, "string"),
  undo: str(5),
});
export interface ProjectRestoreSpec extends Infer<typeof ProjectRestoreSpec> {}

export const ProjectRestoreVolume = trireme("ProjectRestoreVolume", {
  name: str(1).neverOmitted().always(),
  part: str(2).neverOmitted().always(),
  source: str(3),
  time: time(4),
  undoable: bool(5),
});
export interface ProjectRestoreVolume extends Infer<typeof ProjectRestoreVolume> {}

export const ProjectRestoreStatus = trireme("ProjectRestoreStatus", {
  phase: str(1).oneOf("Running", "Succeeded", "Failed"),
  reason: str(2),
  message: str(3),
  conditions: list(4, Condition).by("type"),
  step: str(5).oneOf("Preparing", "Stopping", "Waiting", "Switching"),
  volumes: list(6, ProjectRestoreVolume),
});
export interface ProjectRestoreStatus extends Infer<typeof ProjectRestoreStatus> {}

export const ProjectRestore = trireme.kind("ProjectRestore", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ProjectRestoreSpec).always(),
  status: ref(3, ProjectRestoreStatus),
});
export interface ProjectRestore extends Infer<typeof ProjectRestore> {}
