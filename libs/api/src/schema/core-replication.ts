/** ReplicationControllers. */
import { type Infer, int32, int64, list, map, packageOf, ref, str, time } from "./message.ts";
import { PodTemplateSpec } from "./core-pod.ts";
import { ObjectMeta } from "./meta.ts";

const core = packageOf("io.k8s.api.core.v1", "", "v1");

export const ReplicationControllerSpec = core("ReplicationControllerSpec", {
  replicas: int32(1).explicit(),
  selector: map(2, "string").atomic(),
  template: ref(3, PodTemplateSpec).explicit().always(),
  minReadySeconds: int32(4),
});

export const ReplicationControllerCondition = core("ReplicationControllerCondition", {
  type: str(1).required(),
  status: str(2).required(),
  lastTransitionTime: time(3),
  reason: str(4),
  message: str(5),
});

export const ReplicationControllerStatus = core("ReplicationControllerStatus", {
  replicas: int32(1).required(),
  fullyLabeledReplicas: int32(2),
  observedGeneration: int64(3),
  readyReplicas: int32(4),
  availableReplicas: int32(5),
  conditions: list(6, ReplicationControllerCondition).by("type"),
});

export const ReplicationController = core.kind("ReplicationController", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ReplicationControllerSpec).always(),
  status: ref(3, ReplicationControllerStatus),
});
export interface ReplicationController extends Infer<typeof ReplicationController> {}
