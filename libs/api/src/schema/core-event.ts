/** Event types (core/v1). */
import { type Infer, int32, microTime, packageOf, ref, str, time } from "./message.ts";
import { ObjectReference } from "./core-reference.ts";
import { ObjectMeta } from "./meta.ts";

const core = packageOf("io.k8s.api.core.v1", "", "v1");

export const EventSeries = core("EventSeries", {
  count: int32(1),
  lastObservedTime: microTime(2),
});

export const EventSource = core("EventSource", {
  component: str(1),
  host: str(2),
});

export const Event = core.kind("Event", {
  metadata: ref(1, ObjectMeta).always(),
  involvedObject: ref(2, ObjectReference).required(),
  reason: str(3),
  message: str(4),
  source: ref(5, EventSource).neverOmitted(),
  firstTimestamp: time(6),
  lastTimestamp: time(7),
  count: int32(8),
  type: str(9),
  eventTime: microTime(10),
  series: ref(11, EventSeries),
  action: str(12),
  related: ref(13, ObjectReference),
  reportingComponent: str(14).neverOmitted(),
  reportingInstance: str(15).neverOmitted(),
});
export interface Event extends Infer<typeof Event> {}
