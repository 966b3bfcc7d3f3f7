/** Backups of projects. `kubectl explain projectbackup` describes the fields. */
import { type Infer, int32, int64, list, packageOf, ref, str, time } from "../../schema/message.ts";
import { Condition, ObjectMeta } from "../../schema/meta.ts";

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");

export const ProjectBackupSpec = trireme("ProjectBackupSpec", {
  cause: str(1).oneOf("Request", "Schedule", "Release"),
});
export interface ProjectBackupSpec extends Infer<typeof ProjectBackupSpec> {}

export const ProjectBackupVolume = trireme("ProjectBackupVolume", {
  name: str(1).neverOmitted().always(),
  node: str(2),
  snapshot: str(3),
  bytes: int64(4).safe(),
  reason: str(5),
  message: str(6),
});
export interface ProjectBackupVolume extends Infer<typeof ProjectBackupVolume> {}

export const ProjectBackupNode = trireme("ProjectBackupNode", {
  name: str(1).neverOmitted().always(),
  phase: str(2).oneOf("Copied", "Prepared", "Paused", "Captured", "Finished"),
  pause: int32(3),
  pauseMilliseconds: int32(4),
});
export interface ProjectBackupNode extends Infer<typeof ProjectBackupNode> {}

export const ProjectBackupStatus = trireme("ProjectBackupStatus", {
  phase: str(1).oneOf("Running", "Succeeded", "Failed"),
  reason: str(2),
  message: str(3),
  time: time(4),
  revision: int64(5).safe(),
  volumes: list(6, ProjectBackupVolume),
  pauseMilliseconds: int32(7),
  conditions: list(8, Condition).by("type"),
  startTime: time(9),
  nodes: list(10, ProjectBackupNode),
  pause: int32(11),
});
export interface ProjectBackupStatus extends Infer<typeof ProjectBackupStatus> {}

export const ProjectBackup = trireme.kind("ProjectBackup", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ProjectBackupSpec).always(),
  status: ref(3, ProjectBackupStatus),
});
export interface ProjectBackup extends Infer<typeof ProjectBackup> {}
