/** Projects. `kubectl explain project` describes the fields. */
import { type Infer, bool, int32, int64, list, packageOf, ref, str, time } from "../../schema/message.ts";
import { Condition, ObjectMeta } from "../../schema/meta.ts";
import { ProjectRelease, ProjectSource } from "./release.ts";
import { ProjectRestoreSpec } from "./restore.ts";

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");

const ProjectOrigin = trireme.atomic("ProjectOrigin", {
  folder: str(1).required(),
  machine: str(2).required(),
  names: list(3, "string").required(),
});

const ProjectRestoreTemplate = trireme.atomic("ProjectRestoreTemplate", {
  name: str(1).required(),
  spec: ref(2, ProjectRestoreSpec),
});

/** The bounds of `spec.changes`, which the status repeats for each revision. */
export const MAX_CHANGES = 12;
export const MAX_CHANGE_LENGTH = 200;

/** The fields of a spec and of a revision that describe its git commit, and the bound of each. */
export const COMMIT_FIELDS = ["commit", "commitSubject", "branch"] as const;
export const MAX_COMMIT_FIELD_LENGTH = 200;

export const MAX_TIMEOUT_SECONDS = 86_400;

export const ProjectSpec = trireme("ProjectSpec", {
  source: ref(1, ProjectSource),
  objects: list(2, "any"),
  requestID: str(3),
  cause: str(4),
  author: str(5),
  timeoutSeconds: int32(6).explicit(),
  onFailure: str(7).oneOf("RollBack", "Keep"),
  suspend: bool(8),
  skipServices: list(9, "string"),
  removeOrphans: bool(10),
  deleteVolumes: list(11, "string"),
  origins: list(12, ProjectOrigin),
  hosts: list(13, "string"),
  sharedHosts: list(14, "string"),
  changes: list(15, "string"),
  commit: str(16),
  restartServices: list(17, "string"),
  readOnlyFolders: list(18, "string"),
  remove: bool(19),
  skipBackup: bool(20),
  restore: ref(21, ProjectRestoreTemplate),
  rollbackTo: int64(22).safe(),
  commitSubject: str(23),
  branch: str(24),
  workingSites: list(25, "string"),
});
export interface ProjectSpec extends Infer<typeof ProjectSpec> {}

export const ProjectRevision = trireme("ProjectRevision", {
  revision: int64(1).safe().neverOmitted().always(),
  secretName: str(2).neverOmitted().always(),
  digest: str(3).neverOmitted().always(),
  time: time(4).always(),
  cause: str(5).neverOmitted().always(),
  author: str(6),
  outcome: str(7).oneOf("good", "failed", "rejected"),
  changes: list(8, "string"),
  generation: int64(9).safe(),
  commit: str(10),
  backup: str(11),
  durationSeconds: int32(12),
  rollback: bool(13),
  commitSubject: str(14),
  branch: str(15),
  completedTasks: list(16, "string"),
  restored: bool(17),
  failedRequests: bool(18),
  crashed: list(19, "string"),
});
export interface ProjectRevision extends Infer<typeof ProjectRevision> {}

export const ProjectService = trireme("ProjectService", {
  name: str(1).neverOmitted().always(),
  kind: str(2).neverOmitted().always(),
  phase: str(3).neverOmitted().always(),
  status: str(4).neverOmitted().always(),
  ready: int32(5).neverOmitted().always(),
  desired: int32(6).neverOmitted().always(),
  log: str(7),
});
export interface ProjectService extends Infer<typeof ProjectService> {}

export const ProjectProblem = trireme("ProjectProblem", {
  id: str(1).neverOmitted().always(),
  message: str(2).neverOmitted().always(),
  kind: str(3),
  name: str(4),
  field: str(5),
  fix: str(6),
});
export interface ProjectProblem extends Infer<typeof ProjectProblem> {}

export const ProjectFolder = trireme("ProjectFolder", {
  volumeName: str(1).neverOmitted().always(),
  path: str(2).neverOmitted().always(),
  node: str(3),
  readOnly: bool(4).neverOmitted().always(),
});
export interface ProjectFolder extends Infer<typeof ProjectFolder> {}

export const ProjectStatus = trireme("ProjectStatus", {
  observedGeneration: int64(1).safe(),
  phase: str(2),
  message: str(3),
  conditions: list(4, Condition).by("type"),
  revisions: list(5, ProjectRevision),
  services: list(6, ProjectService),
  problems: list(7, ProjectProblem),
  volumes: list(8, "string"),
  hosts: list(9, "string"),
  images: list(10, "string"),
  gatedServices: list(11, "string"),
  release: ref(12, ProjectRelease),
  folders: list(13, ProjectFolder),
  rollbackRevision: int64(14).safe(),
  uncheckedSites: list(15, "string"),
  warnings: list(16, "string"),
  dueTasks: list(17, "string"),
});
export interface ProjectStatus extends Infer<typeof ProjectStatus> {}

export const Project = trireme.kind("Project", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ProjectSpec).always(),
  status: ref(3, ProjectStatus),
});
export interface Project extends Infer<typeof Project> {}
