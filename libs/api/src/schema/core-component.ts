/** ComponentStatuses. */
import { type Infer, list, packageOf, ref, str } from "./message.ts";
import { ObjectMeta } from "./meta.ts";

const core = packageOf("io.k8s.api.core.v1", "", "v1");

export const ComponentCondition = core("ComponentCondition", {
  type: str(1).required(),
  status: str(2).required(),
  message: str(3),
  error: str(4),
});

export const ComponentStatus = core.kind("ComponentStatus", {
  metadata: ref(1, ObjectMeta).always(),
  conditions: list(2, ComponentCondition).by("type"),
});
export interface ComponentStatus extends Infer<typeof ComponentStatus> {}
