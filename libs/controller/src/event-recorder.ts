import { EVENTS, type Event, type KubeObject, type ObjectReference, formatTime } from "@trireme/api";
import { type ApiClient, MAX_BATCH_ITEMS } from "@trireme/client";
import { BoundedMap, type Clock, errorFrom, sleepOn } from "@trireme/base";
import { FairSet } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";

/** The fields of an Event for programs: what was attempted, and a second object that is involved. */
export type EventDetails = Pick<Event, "action" | "related">;

/** Records Events about objects. Best effort: never throws or blocks, and drops events when overloaded. */
export interface EventRecorder {
  normal(object: KubeObject, reason: string, message: string, details?: EventDetails): void;
  warning(object: KubeObject, reason: string, message: string, details?: EventDetails): void;
  /** Drops queued events. */
  stop(): void;
}

/** An event recorder that several components of a process share, so that its limits apply to all of them. */
export interface SharedEventRecorder extends EventRecorder {
  /** Returns a recorder that reports as another component. */
  withComponent(component: string): SharedEventRecorder;
}

export interface EventRecorderOptions {
  readonly client: ApiClient;
  /** `source.component` and `reportingComponent`, e.g. `default-scheduler`. */
  readonly component: string;
  /** `source.host`: the reporting node. */
  readonly host?: string;
  readonly clock: Clock;
  readonly log: Logger;
}

// Maximum number of queued events: enough for a burst of a few thousand pods.
const MAX_QUEUED = 8192;
// Events wait until none was recorded for this long, so that they do not compete with the work they describe.
const QUIET_MS = 500;
// Maximum wait for such a pause. A warning or a half-full queue ends it at the next check.
const MAX_WAIT_MS = 3000;
const CHECK_MS = 100;
// Without a pause, each wait is followed by this many batches, and by all events that are overdue.
const BATCHES_IN_BURST = 4;
const OVERDUE_MS = 10_000;
// Maximum size of the event cache and of the per-object rate limiter cache.
const MAX_CACHED = 2048;
// A duplicate event within this window increments the original event's count, as in Kubernetes.
const REPEAT_WINDOW_MS = 10 * 60_000;
// Per-object token bucket, so that a reconcile loop cannot flood the store with events.
const BURST_PER_OBJECT = 25;
const REFILL_MS = 10_000;
// The API rejects longer messages.
const MAX_MESSAGE_LENGTH = 1024;
const MAX_ACTION_LENGTH = 128;

interface WrittenEvent {
  readonly name: string;
  readonly namespace: string;
  count: number;
  lastMs: number;
}

interface Bucket {
  tokens: number;
  atMs: number;
}

interface PendingEvent {
  readonly component: string;
  readonly object: ObjectReference;
  readonly type: "Normal" | "Warning";
  readonly reason: string;
  readonly message: string;
  readonly details: EventDetails | undefined;
  readonly atMs: number;
}

export function createEventRecorder(options: EventRecorderOptions): SharedEventRecorder {
  const writer = new EventWriter(options);
  const record =
    (component: string, type: PendingEvent["type"]): EventRecorder["normal"] =>
    (object, reason, message, details) =>
      writer.record({ component, object: objectReference(object), type, reason, message, details });
  const recorderOf = (component: string): SharedEventRecorder => ({
    normal: record(component, "Normal"),
    warning: record(component, "Warning"),
    withComponent: recorderOf,
    stop: () => writer.stop(),
  });
  return recorderOf(options.component);
}

/** Queues events and writes them to the API. */
class EventWriter {
  private readonly options: EventRecorderOptions;
  private readonly queue = new FairSet<PendingEvent>({ members: MAX_QUEUED });
  private readonly written = new BoundedMap<string, WrittenEvent>(MAX_CACHED);
  private readonly buckets = new BoundedMap<string, Bucket>(MAX_CACHED);
  private isDraining = false;
  private queuedWarnings = 0;
  private serial = 0;
  private lastRecordedMs = 0;
  private stopped = false;

  constructor(options: EventRecorderOptions) {
    this.options = options;
  }

  record(event: Omit<PendingEvent, "atMs">): void {
    const { clock, log } = this.options;
    if (this.stopped || !this.isAllowed(event.object)) return;
    const message =
      event.message.length > MAX_MESSAGE_LENGTH
        ? `${event.message.slice(0, MAX_MESSAGE_LENGTH - 3)}...`
        : event.message;
    const dropped = this.queue.add({ ...event, message, atMs: clock.now() }, event.object.namespace ?? "");
    if (dropped !== undefined) log.debug("event queue full, dropping event", { reason: dropped.reason });
    if (dropped?.type === "Warning") this.queuedWarnings -= 1;
    this.lastRecordedMs = clock.monotonic();
    if (event.type === "Warning") this.queuedWarnings += 1;
    if (!this.isDraining) void this.drain();
  }

  stop(): void {
    this.stopped = true;
    for (const event of this.queue) this.queue.delete(event);
  }

  private isAllowed(object: ObjectReference): boolean {
    const uid = object.uid ?? object.name!;
    const now = this.options.clock.monotonic();
    const bucket = this.buckets.get(uid) ?? { tokens: BURST_PER_OBJECT, atMs: now };
    bucket.tokens = Math.min(BURST_PER_OBJECT, bucket.tokens + (now - bucket.atMs) / REFILL_MS);
    bucket.atMs = now;
    this.buckets.set(uid, bucket);
    if (bucket.tokens < 1) return false;
    bucket.tokens -= 1;
    return true;
  }

  private async drain(): Promise<void> {
    const { clock } = this.options;
    this.isDraining = true;
    while (this.queue.size > 0) {
      const deadline = clock.monotonic() + MAX_WAIT_MS;
      do await sleepOn(clock, CHECK_MS);
      while (this.mayWait() && clock.monotonic() < deadline);
      for (let batches = 1; this.queue.size > 0; batches++) {
        const batch = Array.from({ length: Math.min(MAX_BATCH_ITEMS, this.queue.size) }, () => this.queue.shift()!);
        await this.writeBatch(batch);
        const isOverdue = batch.some(({ atMs }) => clock.now() - atMs > OVERDUE_MS);
        if (batches >= BATCHES_IN_BURST && !isOverdue && this.mayWait()) break;
      }
    }
    this.isDraining = false;
  }

  private mayWait(): boolean {
    const isInBurst = this.options.clock.monotonic() - this.lastRecordedMs < QUIET_MS;
    return isInBurst && this.queuedWarnings === 0 && this.queue.size < MAX_QUEUED / 2;
  }

  /** Writes events concurrently, so that the client combines them. Never rejects. */
  private async writeBatch(batch: readonly PendingEvent[]): Promise<void> {
    this.queuedWarnings -= batch.filter(({ type }) => type === "Warning").length;
    const writes = [...Map.groupBy(batch, identity)].map(([key, repeats]) =>
      this.write(key, repeats).catch((thrown: unknown) => {
        // The event may not exist: create a new one on the next repetition instead of patching it.
        this.written.delete(key);
        this.options.log.debug("failed to write event", { reason: repeats[0]!.reason, err: errorFrom(thrown) });
      }),
    );
    await Promise.all(writes);
  }

  private async write(key: string, repeats: readonly PendingEvent[]): Promise<void> {
    const { client, clock, host } = this.options;
    const { component, object, type, reason, message, details, atMs } = repeats.at(-1)!;
    const before = this.written.get(key);
    const time = formatTime(atMs);
    if (before !== undefined && atMs - before.lastMs < REPEAT_WINDOW_MS) {
      before.count += repeats.length;
      before.lastMs = atMs;
      const body = { count: before.count, lastTimestamp: time };
      await client.resource<Event>(EVENTS, before.namespace).patch(before.name, { type: "merge", body });
      return;
    }
    const namespace = object.namespace ?? "default";
    this.serial += 1;
    const suffix = `${Math.floor(clock.now()).toString(16)}${this.serial.toString(16).padStart(4, "0")}`;
    const name = `${object.name}.${suffix}`;
    this.written.set(key, { name, namespace, count: repeats.length, lastMs: atMs });
    await client.resource<Event>(EVENTS, namespace).create({
      apiVersion: "v1",
      kind: "Event",
      metadata: { name, namespace },
      involvedObject: object,
      type,
      reason,
      message,
      ...details,
      ...(details?.action && { action: details.action.slice(0, MAX_ACTION_LENGTH) }),
      source: { component, ...(host === undefined ? {} : { host }) },
      reportingComponent: component,
      ...(host === undefined ? {} : { reportingInstance: host }),
      firstTimestamp: formatTime(repeats[0]!.atMs),
      lastTimestamp: time,
      count: repeats.length,
    });
  }
}

function identity({ component, object, type, reason, message, details }: PendingEvent): string {
  return [component, object.uid ?? object.name, type, reason, message, details?.action].join("\n");
}

/** Returns a reference to an object, which must have apiVersion and kind. */
export function objectReference(object: KubeObject): ObjectReference {
  const { name, namespace, uid, resourceVersion } = object.metadata;
  return {
    ...(object.apiVersion === undefined ? {} : { apiVersion: object.apiVersion }),
    ...(object.kind === undefined ? {} : { kind: object.kind }),
    name,
    ...(namespace === undefined ? {} : { namespace }),
    ...(uid === undefined ? {} : { uid }),
    ...(resourceVersion === undefined ? {} : { resourceVersion }),
  };
}
