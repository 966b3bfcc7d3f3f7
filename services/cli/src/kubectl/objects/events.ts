import { type Event, humanAge } from "@trireme/api";
import { isComposeService, subjectInFile } from "@trireme/contracts";
import { messageInFile } from "@trireme/diagnosis";
import type { Target } from "./resolve.ts";

/** The alphabet of generated names. It has no vowels, so `web-admin` is not mistaken for a pod of `web`. */
const GENERATED = "[bcdfghj-np-tv-z0-9]";
/** The suffix of a scheduled or a manual run. */
const RUN = `(\\d+|now-${GENERATED}{5})`;

/** Name suffixes of the dependents of each workload kind. */
const SUFFIXES: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  Deployment: { ReplicaSet: `${GENERATED}{5,10}`, Pod: `${GENERATED}{5,10}-${GENERATED}{5}` },
  StatefulSet: { Pod: "\\d+" },
  DaemonSet: { Pod: `${GENERATED}{5}` },
  Job: { Pod: `(\\d+-)?${GENERATED}{5}` },
  CronJob: { Job: RUN, Pod: `${RUN}-${GENERATED}{5}` },
};

/** The reasons of the events with which controllers announce what the events of the pods then show. */
const ROUTINE = new Set([
  "ProvisioningSucceeded",
  "SawCompletedJob",
  "ScalingReplicaSet",
  "SuccessfulCreate",
  "SuccessfulDelete",
  "WaitForFirstConsumer",
]);

/** `subject` is shown in place of the kind and the name of the event's object. */
type ShownEvent = Event & { readonly subject?: string };

/** Returns whether an event refers to an object. */
export function isAbout({ resource, object: { metadata } }: Target, { involvedObject: about }: Event): boolean {
  return (
    about.kind === resource.kind &&
    about.name === metadata.name &&
    (about.namespace ?? "") === (metadata.namespace ?? "")
  );
}

/** Returns whether an event refers to a dependent of a workload. Compares names, because events outlive their objects. */
export function isAboutDependent(
  { resource, object: { metadata } }: Target,
  { involvedObject: about }: Event,
): boolean {
  const suffix = SUFFIXES[resource.kind]?.[about.kind ?? ""];
  if (suffix === undefined || about.namespace !== metadata.namespace || !about.name?.startsWith(metadata.name))
    return false;
  return new RegExp(`^-${suffix}$`).test(about.name.slice(metadata.name.length));
}

/** Words the events of compose projects in the terms of their files, and omits the routine ones. */
export function inFileTerms(events: readonly Event[], workloads: readonly Target[]): ShownEvent[] {
  const services = workloads.filter(({ object }) => isComposeService(object));
  const projects = new Set(services.map(({ object }) => object.metadata.namespace));
  return events.flatMap((event): ShownEvent | [] => {
    const { involvedObject: about, reason = "" } = event;
    const owner = workloads.find((one) => isAbout(one, event) || isAboutDependent(one, event));
    if (owner ? !services.includes(owner) : !projects.has(about.namespace)) return event;
    if (ROUTINE.has(reason)) return [];
    return { ...event, subject: subjectInFile(about, owner?.object.metadata.name), message: messageInFile(event) };
  });
}

function lastSeen({ series, lastTimestamp, eventTime, metadata }: Event): string {
  return series?.lastObservedTime ?? lastTimestamp ?? eventTime ?? metadata.creationTimestamp ?? "";
}

/** Sorts events, oldest first. Most have a precision of one second; the order of their writes breaks ties. */
export function sortEvents(events: readonly Event[]): Event[] {
  const second = (event: Event): number => Math.floor(Date.parse(lastSeen(event)) / 1000);
  return events.toSorted(
    (a, b) => second(a) - second(b) || Number(a.metadata.resourceVersion) - Number(b.metadata.resourceVersion),
  );
}

/** Returns the header and the rows of `kubectl events`. */
export function eventRows(events: readonly ShownEvent[], now: number, hasNamespace = false): string[][] {
  const rows = events.map((event) => {
    const { metadata, type = "", reason = "", message = "", involvedObject: about } = event;
    const count = event.series?.count ?? event.count ?? 1;
    const repeats = count > 1 ? ` (x${count} over ${humanAge(event.firstTimestamp ?? event.eventTime, now)})` : "";
    return [
      metadata.namespace ?? "",
      humanAge(lastSeen(event), now) + repeats,
      type,
      reason,
      event.subject ?? `${about.kind}/${about.name}`,
      message.trim(),
    ];
  });
  return [["PROJECT", "LAST SEEN", "TYPE", "REASON", "OBJECT", "MESSAGE"], ...rows].map((row) =>
    row.slice(hasNamespace ? 0 : 1),
  );
}
