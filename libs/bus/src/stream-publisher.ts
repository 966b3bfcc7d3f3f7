import { assert } from "@trireme/base";
import type { Gauge, Registry } from "@trireme/telemetry";
import { MAX_STREAM_OBJECT_BYTES } from "./bus.ts";
import { type EventType, type StreamMessage, streamCodec } from "./messages.ts";

/** A change to publish. */
export interface StreamChange {
  readonly revision: number;
  readonly type: EventType;
  /** `<namespace>/<name>`. */
  readonly key: string;
  readonly object?: Readonly<Record<string, unknown>>;
}

export interface StreamPublisherOptions {
  /** The relay's fencing token. It grows with each leadership term, so consumers recognize the newer relay. */
  readonly epoch: string;
  readonly publish: (subject: string, payload: Uint8Array) => void;
  /** Registers `tri_relay_stream_seq{stream}`, the sequence number of each stream. */
  readonly registry?: Registry;
}

interface Stream {
  seq: number;
  revision: number;
  atRevision: number;
}

/** Bytes reserved for an event's fields other than the object. */
const ENVELOPE_BYTES = 2048;

/** Maximum number of streams. A cluster has one per resource (dozens) and two per node. */
const MAX_STREAMS = 20_000;

/**
 * Publishes the event streams of one leadership term. Callers must:
 * - `open` a stream before its first event, passing the revision after which it carries every change;
 * - pass events in the order of their revisions;
 * - call `bookmarks` every second, or after the announced pause, but not between two events of the same revision;
 * - create a new publisher with a new epoch for each term.
 */
export class StreamPublisher {
  readonly epoch: string;
  private readonly publish: (subject: string, payload: Uint8Array) => void;
  private readonly gauge: Gauge<"stream"> | undefined;
  private readonly streams = new Map<string, Stream>();
  /** Above the sequence numbers of closed streams, so that consumers of a reopened stream detect a gap. */
  private firstSeq = 0;

  constructor(options: StreamPublisherOptions) {
    assert(options.epoch !== "", "an epoch must not be empty");
    this.epoch = options.epoch;
    this.publish = options.publish;
    this.gauge = options.registry?.gauge("tri_relay_stream_seq", "Sequence number of the last event of a stream.", [
      "stream",
    ]);
  }

  /** Opens a stream that carries the changes after `revision`. No-op if it is already open. */
  open(subject: string, revision: number): void {
    if (this.streams.has(subject)) return;
    assert(this.streams.size < MAX_STREAMS, `a relay must not publish more than ${MAX_STREAMS} streams`);
    const stream: Stream = { seq: this.firstSeq, revision, atRevision: 0 };
    this.streams.set(subject, stream);
    this.setGauge(subject, stream);
    this.bookmark(subject, stream, revision);
  }

  isOpen(subject: string): boolean {
    return this.streams.has(subject);
  }

  /** Closes a stream, e.g. that of a deleted node. */
  close(subject: string): void {
    this.firstSeq = Math.max(this.firstSeq, (this.streams.get(subject)?.seq ?? -1) + 1);
    if (this.streams.delete(subject)) this.gauge?.remove({ stream: streamName(subject) });
  }

  /** Publishes an event. The object is included unless it is a Secret or too large. */
  event(subject: string, change: StreamChange): void {
    const stream = this.streams.get(subject);
    assert(stream !== undefined, `stream ${subject} must be opened before its first event`);
    if (stream === undefined) return;
    const isNew = change.revision > stream.revision || (stream.atRevision > 0 && change.revision === stream.revision);
    assert(isNew, `revisions on ${subject} must not decrease: ${change.revision} after ${stream.revision}`);
    stream.atRevision = change.revision === stream.revision ? stream.atRevision + 1 : 1;
    stream.revision = change.revision;
    stream.seq += 1;
    const { revision, type, key, object } = change;
    const bare = { v: 1, kind: "event", epoch: this.epoch, seq: stream.seq, revision, type, key } as const;
    const mayInclude = object !== undefined && object["kind"] !== "Secret";
    const payload = streamCodec.encode(mayInclude ? { ...bare, object } : bare);
    const fits = payload.length <= MAX_STREAM_OBJECT_BYTES + ENVELOPE_BYTES;
    this.publish(subject, fits ? payload : streamCodec.encode(bare));
    this.setGauge(subject, stream);
  }

  /** Publishes a bookmark on each stream. All events up to store revision `through` must have been published. */
  bookmarks(through?: number, pauseMs = 0): void {
    for (const [subject, stream] of this.streams) this.bookmark(subject, stream, through, pauseMs);
  }

  private bookmark(subject: string, stream: Stream, through: number | undefined, pauseMs = 0): void {
    const message: StreamMessage = {
      v: 1,
      kind: "bookmark",
      epoch: this.epoch,
      seq: stream.seq,
      revision: stream.revision,
      ...(stream.atRevision === 0 ? {} : { atRevision: stream.atRevision }),
      ...(through === undefined ? {} : { through }),
      ...(pauseMs === 0 ? {} : { pauseMs }),
    };
    this.publish(subject, streamCodec.encode(message));
  }

  private setGauge(subject: string, stream: Stream): void {
    this.gauge?.set(stream.seq, { stream: streamName(subject) });
  }
}

function streamName(subject: string): string {
  return subject.replace("tri.v1.event.", "");
}
