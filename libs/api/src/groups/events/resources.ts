import { type Resource, define } from "../../schema/resource.ts";
import { EVENTS } from "../core/resources.ts";
import type { Event } from "../core/schema.ts";
import { eventToCore, eventToEventsV1, validateNewEventsV1Event } from "./conversion.ts";
import { EventsV1Event } from "./schema.ts";

export const EVENTS_V1_EVENTS: Resource<EventsV1Event> = {
  ...define<EventsV1Event>(EventsV1Event, "events", { shortNames: ["ev"] }),
  conversion: {
    stored: EVENTS as Resource,
    toStored: (served) => eventToCore(served as EventsV1Event),
    fromStored: (stored) => eventToEventsV1(stored as Event),
    validateNew: (stored) => validateNewEventsV1Event(stored as Event),
  },
};
