/** Event types (events.k8s.io/v1), an alternative representation of core/v1 Events. */
import { type Infer, int32, microTime, packageOf, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";
import { ObjectReference } from "../core/reference-schema.ts";
import { EventSource } from "../core/schema.ts";

const events = packageOf("io.k8s.api.events.v1", "events.k8s.io", "v1");

export const EventsV1EventSeries = events("EventSeries", {
  count: int32(1).required(),
  lastObservedTime: microTime(2).required(),
});

export const EventsV1Event = events.kind("Event", {
  metadata: ref(1, ObjectMeta).always(),
  eventTime: microTime(2).required(),
  series: ref(3, EventsV1EventSeries),
  reportingController: str(4),
  reportingInstance: str(5),
  action: str(6),
  reason: str(7),
  regarding: ref(8, ObjectReference),
  related: ref(9, ObjectReference),
  note: str(10),
  type: str(11),
  deprecatedSource: ref(12, EventSource),
  deprecatedFirstTimestamp: time(13),
  deprecatedLastTimestamp: time(14),
  deprecatedCount: int32(15),
});
export interface EventsV1Event extends Infer<typeof EventsV1Event> {}
