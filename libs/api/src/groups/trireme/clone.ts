/** Copies of projects. `kubectl explain projectclone` describes the fields. */
import { type Infer, bool, int32, int64, list, packageOf, ref, str, time } from "../../schema/message.ts";
import { Condition, ObjectMeta } from "../../schema/meta.ts";

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");

export const ProjectCloneSpec = trireme("ProjectCloneSpec", {
  at: time(1),
  ttlSeconds: int32(2),
  verify: bool(3),
  allow: list(4, "string"),
  timeoutSeconds: int32(5),
});
export interface ProjectCloneSpec extends Infer<typeof ProjectCloneSpec> {}

/**
 * The default of `spec.timeoutSeconds`. It is long because a copy serves nobody yet, and a service that fails or stays
 * unready ends the wait earlier. The rest of the time is for tasks and pulls that are still running.
 */
export const CLONE_TIMEOUT_SECONDS = 3600;

/** The values of `spec.allow`. */
export const CLONE_ALLOWANCES = ["egress", "schedules", "certificates"] as const;

export const ProjectCloneVolume = trireme("ProjectCloneVolume", {
  name: str(1).neverOmitted().always(),
  snapshot: str(2),
  time: time(3),
  node: str(4),
});
export interface ProjectCloneVolume extends Infer<typeof ProjectCloneVolume> {}

export const ProjectCloneStatus = trireme("ProjectCloneStatus", {
  phase: str(1),
  message: str(2),
  startTime: time(3),
  completionTime: time(4),
  conditions: list(5, Condition).by("type"),
  revision: int64(6).safe(),
  volumes: list(7, ProjectCloneVolume),
  namespaceUID: str(8),
  fix: str(9),
  notes: list(10, "string"),
});
export interface ProjectCloneStatus extends Infer<typeof ProjectCloneStatus> {}

export const ProjectClone = trireme.kind("ProjectClone", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ProjectCloneSpec).always(),
  status: ref(3, ProjectCloneStatus),
});
export interface ProjectClone extends Infer<typeof ProjectClone> {}
