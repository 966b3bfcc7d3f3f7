/** RuntimeClasses. */
import { type Infer, list, map, packageOf, ref, str } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";
import { Toleration } from "../core/pods/schema.ts";

const node = packageOf("io.k8s.api.node.v1", "node.k8s.io", "v1");

export const Overhead = node("Overhead", {
  podFixed: map(1, "quantity"),
});

export const Scheduling = node("Scheduling", {
  nodeSelector: map(1, "string").atomic(),
  tolerations: list(2, Toleration),
});

export const RuntimeClass = node.kind("RuntimeClass", {
  metadata: ref(1, ObjectMeta).always(),
  handler: str(2).required(),
  overhead: ref(3, Overhead),
  scheduling: ref(4, Scheduling),
});
export interface RuntimeClass extends Infer<typeof RuntimeClass> {}
