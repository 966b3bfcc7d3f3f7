/** Recoveries from the loss of a node. `kubectl explain noderecovery` describes the fields. */
import { type Infer, list, packageOf, ref, str } from "../../schema/message.ts";
import { Condition, ObjectMeta } from "../../schema/meta.ts";
import { ProjectRestoreSpec } from "./restore.ts";
import { ProjectProblem } from "./schema.ts";

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");

export const NodeRecoverySpec = trireme("NodeRecoverySpec", {
  node: str(1).required(),
  to: str(2),
  survivingVolumes: str(3).oneOf("Restore", "Keep"),
});
export interface NodeRecoverySpec extends Infer<typeof NodeRecoverySpec> {}

export const NodeRecoveryProject = trireme("NodeRecoveryProject", {
  name: str(1).neverOmitted().always(),
  restore: ref(2, ProjectRestoreSpec),
});
export interface NodeRecoveryProject extends Infer<typeof NodeRecoveryProject> {}

export const NodeRecoveryStatus = trireme("NodeRecoveryStatus", {
  phase: str(1).oneOf("Removing", "Restoring", "Succeeded", "Failed"),
  reason: str(2),
  message: str(3),
  conditions: list(4, Condition).by("type"),
  projects: list(5, NodeRecoveryProject),
  problems: list(6, ProjectProblem),
});
export interface NodeRecoveryStatus extends Infer<typeof NodeRecoveryStatus> {}

export const NodeRecovery = trireme.kind("NodeRecovery", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, NodeRecoverySpec).always(),
  status: ref(3, NodeRecoveryStatus),
});
export interface NodeRecovery extends Infer<typeof NodeRecovery> {}
