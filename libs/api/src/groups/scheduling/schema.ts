/** PriorityClasses. */
import { type Infer, bool, int32, packageOf, ref, str } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const scheduling = packageOf("io.k8s.api.scheduling.v1", "scheduling.k8s.io", "v1");

export const PriorityClass = scheduling.kind("PriorityClass", {
  metadata: ref(1, ObjectMeta).always(),
  value: int32(2).neverOmitted(),
  globalDefault: bool(3),
  description: str(4),
  preemptionPolicy: str(5).oneOf("Never", "PreemptLowerPriority").explicit(),
});
export interface PriorityClass extends Infer<typeof PriorityClass> {}
