/** Resource metrics of nodes and pods (metrics.k8s.io). Computed per request, never stored. */
import { type Infer, type Message, int64, list, map, packageOf, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const metrics = packageOf("io.k8s.metrics.pkg.apis.metrics.v1beta1", "metrics.k8s.io", "v1beta1");

/** `metav1.Duration`: nanoseconds in protobuf. The JSON is limited to seconds, such as `1.5s`, as the server writes it. */
const Duration: Message = {
  ...metrics("Duration", { duration: int64(1).required() }),
  json: {
    marshal: ({ duration = 0 }) => `${Number(duration) / 1e9}s`,
    unmarshal: (value) => ({ duration: Math.round(Number.parseFloat(value as string) * 1e9) }),
  },
};

export const ContainerMetrics = metrics("ContainerMetrics", {
  name: str(1).required(),
  usage: map(2, "quantity").required(),
});
export interface ContainerMetrics extends Infer<typeof ContainerMetrics> {}

export const NodeMetrics = metrics.kind("NodeMetrics", {
  metadata: ref(1, ObjectMeta).always(),
  timestamp: time(2).required(),
  window: str(3).required().encodedAs(Duration),
  usage: map(4, "quantity").required(),
});
export interface NodeMetrics extends Infer<typeof NodeMetrics> {}

export const PodMetrics = metrics.kind("PodMetrics", {
  metadata: ref(1, ObjectMeta).always(),
  timestamp: time(2).required(),
  window: str(3).required().encodedAs(Duration),
  containers: list(4, ContainerMetrics).required(),
});
export interface PodMetrics extends Infer<typeof PodMetrics> {}
