/** Converts Events between the core group, in which they are stored, and events.k8s.io/v1. */
import { type FieldError, Problems } from "../../values/field-error.ts";
import { qualifiedNameProblems } from "../../values/names.ts";
import type { Event } from "../core/schema.ts";
import type { EventsV1Event } from "./schema.ts";

/** Maps core/v1 field names to their events.k8s.io names. Unlisted fields have the same name in both. */
const NAMES: readonly (readonly [core: keyof Event, events: keyof EventsV1Event])[] = [
  ["involvedObject", "regarding"],
  ["message", "note"],
  ["source", "deprecatedSource"],
  ["firstTimestamp", "deprecatedFirstTimestamp"],
  ["lastTimestamp", "deprecatedLastTimestamp"],
  ["count", "deprecatedCount"],
  ["reportingComponent", "reportingController"],
];
const TO_CORE: ReadonlyMap<string, string> = new Map(NAMES.map(([core, events]) => [events, core]));
const TO_EVENTS: ReadonlyMap<string, string> = new Map(NAMES);

function renamed(object: object, names: ReadonlyMap<string, string>): object {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [names.get(key) ?? key, value]));
}

export function eventToCore(event: EventsV1Event): Event {
  return { involvedObject: {}, ...renamed(event, TO_CORE), apiVersion: "v1" } as Event;
}

export function eventToEventsV1(event: Event): EventsV1Event {
  return { ...renamed(event, TO_EVENTS), apiVersion: "events.k8s.io/v1" } as EventsV1Event;
}

const NAME_LENGTH = 128;
const NOTE_LENGTH = 1024;
const TYPES = ["Normal", "Warning"];

/** Runs the additional validation that events.k8s.io/v1 applies on create, beyond that of core/v1. */
export function validateNewEventsV1Event(event: Event): FieldError[] {
  const problems = new Problems();
  const { eventTime, reportingComponent = "", message = "", source, type = "" } = event;
  if (eventTime === undefined) problems.required("eventTime");
  if (reportingComponent === "") problems.required("reportingController");
  else problems.each("reportingController", reportingComponent, qualifiedNameProblems(reportingComponent));
  for (const key of ["reportingInstance", "action", "reason"] as const) {
    const value = event[key] ?? "";
    if (value === "") problems.required(key);
    if (value.length > NAME_LENGTH) problems.invalid(key, "", `can have at most ${NAME_LENGTH} characters`);
  }
  if (message.length > NOTE_LENGTH) problems.invalid("note", "", `can have at most ${NOTE_LENGTH} characters`);
  if (!TYPES.includes(type)) problems.invalid("type", "", `has invalid value: ${type}`);
  for (const key of ["firstTimestamp", "lastTimestamp", "count"] as const) {
    if (event[key]) problems.invalid(key, "", "needs to be unset");
  }
  if (source?.component || source?.host) problems.invalid("source", "", "needs to be unset");
  return problems.list;
}
