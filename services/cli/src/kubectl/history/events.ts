import type { Event } from "@trireme/api";
import type { EventEntry } from "@trireme/history";
import { type Scope, namespacesOf } from "../objects/scope.ts";
import { search } from "./query.ts";

/** Returns the events since a time from the history. Repetitions of an event are merged, as in the store. */
export async function eventsSince(scope: Scope, since: number): Promise<Event[]> {
  const lists = await Promise.all(
    (await namespacesOf(scope)).map((namespace) =>
      search<EventEntry>(scope.client, { type: "event", namespace, since }),
    ),
  );
  const series = Map.groupBy(lists.flat(), ({ object, reason, message }) =>
    JSON.stringify([object.uid, object.name, reason, message]),
  );
  return [...series.values()].map((entries) => {
    const { id, revision, time, object, severity, reason, message, count, source } = entries[0]!;
    const { resource: _, namespace, ...involved } = object;
    const scoped = namespace === undefined ? {} : { namespace };
    return {
      apiVersion: "v1",
      kind: "Event",
      metadata: { name: `${object.name}.${id}`, ...scoped, resourceVersion: String(revision) },
      involvedObject: { ...involved, ...scoped },
      type: severity,
      reason,
      message,
      count: Math.max(count, entries.length),
      source: { component: source },
      firstTimestamp: new Date(entries.at(-1)!.time).toISOString(),
      lastTimestamp: new Date(time).toISOString(),
    };
  });
}
