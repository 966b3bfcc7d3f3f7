import { type ServerDuplexStream, type UntypedServiceImplementation, status } from "@grpc/grpc-js";
import { Throttle } from "@trireme/base";
import { ERROR_TEXT, type Watcher } from "@trireme/mvcc";
import {
  type WatchCreateRequest,
  WatchCreateRequest_FilterType as Filter,
  type WatchRequest,
  type WatchResponse,
} from "@trireme/proto/etcdserverpb/rpc";
import { toKey } from "../apply/convert.ts";
import { SERVER_ERRORS } from "../errors.ts";
import { roleOf } from "./access.ts";
import { fromWatchEvent } from "./convert.ts";
import type { Requests } from "./requests.ts";
import type { SessionActivity } from "./session-activity.ts";
import { toServiceError } from "./status.ts";
import type { StreamCounter } from "./unary.ts";

/** Approximate events per response. A revision is split only if the client requested fragments. */
const BATCH_EVENTS = 256;

/** Maximum size of a fragment: etcd's request size limit. */
const FRAGMENT_BYTES = 1.5 * 1024 * 1024;

/** Interval between progress notifications for idle watchers that requested them. */
const PROGRESS_MS = 1000;

/** Maximum watches per stream. */
const MAX_WATCHERS = 10_000;

/** A require-leader stream is closed once the member has had no leader for this long. */
const NO_LEADER_MS = 2000;
const LEADER_CHECK_MS = 500;

/** Special watch ID that addresses every watcher on a stream, as in etcd. */
const ALL_WATCHERS = -1n;

type Stream = ServerDuplexStream<WatchRequest, WatchResponse>;

interface Watch {
  readonly id: bigint;
  readonly watcher: Watcher;
  readonly progressNotify: boolean;
  readonly fragment: boolean;
  /** Time of the last response. */
  sentAt: number;
}

/** etcd's Watch service. */
export function watchService(
  requests: Requests,
  streams: StreamCounter,
  activity: SessionActivity,
): UntypedServiceImplementation {
  return {
    watch: (stream: Stream) => {
      const done = streams.begin(stream, "etcdserverpb.Watch", "Watch", "bidi_stream");
      try {
        roleOf(stream);
        requests.rejectLearner();
      } catch (error) {
        stream.emit("error", done(toServiceError(error)));
        return;
      }
      const peer = stream.getPeer();
      const session = new WatchSession(stream, requests, () => activity.isIdle(peer));
      session.start();
    },
  };
}

class WatchSession {
  private readonly stream: Stream;
  private readonly requests: Requests;
  private readonly mayDelay: () => boolean;
  private readonly watches = new Map<bigint, Watch>();
  private readonly ready = new Set<Watch>();
  /** Batches the events of a session without requests under sustained writes. A short chain is not delayed. */
  private readonly throttle = new Throttle(40, 32);
  private delayed: NodeJS.Timeout | undefined;
  private nextId = 0n;
  private blocked = false;
  private scheduled = false;
  private progressRequested = false;
  private timers: NodeJS.Timeout[] = [];
  private leaderlessSince: number | undefined;
  private closed = false;

  constructor(stream: Stream, requests: Requests, mayDelay: () => boolean) {
    this.stream = stream;
    this.requests = requests;
    this.mayDelay = mayDelay;
  }

  start(): void {
    const { stream } = this;
    stream.on("data", (request: WatchRequest) => this.handle(request));
    stream.on("drain", () => {
      this.blocked = false;
      this.schedule();
    });
    stream.on("end", () => {
      this.close();
      stream.end();
    });
    stream.on("error", () => this.close());
    stream.on("cancelled", () => this.close());
    stream.on("close", () => this.close());
    this.timers.push(setInterval(() => this.notifyProgress(), PROGRESS_MS));
    if (stream.metadata.get("hasleader")[0] === "true") {
      this.timers.push(setInterval(() => this.checkLeader(), LEADER_CHECK_MS));
    }
  }

  private handle(request: WatchRequest): void {
    switch (request.requestUnion?.$case) {
      case "createRequest":
        this.create(request.requestUnion.value);
        return;
      case "cancelRequest":
        this.cancel(request.requestUnion.value.watchId);
        return;
      case "progressRequest":
        this.progressRequested = true;
        this.schedule();
        return;
      case undefined:
        return;
    }
  }

  private create(request: WatchCreateRequest): void {
    const id = request.watchId === 0n ? this.freeId() : request.watchId;
    const error = this.validate(request, id);
    if (error !== undefined) {
      this.send({ watchId: ALL_WATCHERS, created: true, canceled: true, cancelReason: error });
      return;
    }
    // As in etcd, an empty key is the smallest key, and with a range end it means "from the first key".
    const key = request.key.length === 0 ? "\0" : toKey(request.key);
    const spec = {
      key: key === "\0" && request.rangeEnd.length > 0 ? "" : key,
      rangeEnd: toKey(request.rangeEnd),
      startRevision: Number(request.startRevision),
      prevKv: request.prevKv,
      noPut: request.filters.includes(Filter.NOPUT),
      noDelete: request.filters.includes(Filter.NODELETE),
    };
    const watcher = this.requests.replica.hub.watch(spec, () => {
      this.ready.add(watch);
      this.scheduleThrottled();
    });
    const { progressNotify, fragment } = request;
    const watch: Watch = { id, watcher, progressNotify, fragment, sentAt: performance.now() };
    this.watches.set(id, watch);
    this.send({ watchId: id, created: true });
    this.ready.add(watch);
    this.schedule();
  }

  private validate(request: WatchCreateRequest, id: bigint): string | undefined {
    if (this.watches.size >= MAX_WATCHERS) return `etcdserver: too many watches on one stream (limit ${MAX_WATCHERS})`;
    if (this.watches.has(id)) return "mvcc: duplicate watch ID provided on the WatchStream";
    if (request.startRevision < 0n) return "etcdserver: a watch cannot start at a negative revision";
    const { key, rangeEnd } = request;
    const toTheEnd = rangeEnd.length === 1 && rangeEnd[0] === 0;
    if (rangeEnd.length > 0 && !toTheEnd && Buffer.compare(key, rangeEnd) >= 0) return "mvcc: watcher range is empty";
    return undefined;
  }

  private freeId(): bigint {
    while (this.watches.has(this.nextId)) this.nextId += 1n;
    return this.nextId++;
  }

  private cancel(id: bigint): void {
    const watch = this.watches.get(id);
    if (watch === undefined) return;
    this.remove(watch);
    this.send({ watchId: id, canceled: true });
  }

  private remove(watch: Watch): void {
    watch.watcher.close();
    this.watches.delete(watch.id);
    this.ready.delete(watch);
  }

  private scheduleThrottled(): void {
    if (!this.mayDelay()) return this.schedule();
    if (this.scheduled || this.delayed !== undefined) return;
    const delayMs = this.throttle.reserve(performance.now());
    if (delayMs === 0) return this.schedule();
    this.delayed = setTimeout(() => {
      this.delayed = undefined;
      this.schedule();
    }, delayMs);
  }

  /** Schedules a delivery, so that events applied together are sent in one response. */
  private schedule(): void {
    if (this.scheduled || this.blocked || this.closed) return;
    this.scheduled = true;
    setImmediate(() => {
      this.scheduled = false;
      this.deliver();
    });
  }

  /** Sends one batch for each watch with pending events, then yields to the event loop. */
  private deliver(): void {
    for (const watch of this.ready) {
      if (this.blocked || this.closed) return;
      const batch = watch.watcher.take(BATCH_EVENTS);
      if (batch === undefined) {
        this.ready.delete(watch);
      } else if (batch.type === "compacted") {
        this.remove(watch);
        const compactRevision = BigInt(batch.compactRevision);
        this.send({ watchId: watch.id, canceled: true, compactRevision, cancelReason: ERROR_TEXT.compacted });
      } else {
        if (!batch.more) this.ready.delete(watch);
        if (batch.events.length > 0) this.sendEvents(watch, batch.events.map(fromWatchEvent), batch.revision);
      }
    }
    if (this.ready.size > 0) this.schedule();
    else this.sendProgress();
  }

  private sendEvents(watch: Watch, events: WatchResponse["events"], revision: number): void {
    watch.sentAt = performance.now();
    const header = this.requests.header(revision);
    const fragments = watch.fragment ? split(events) : [events];
    for (const [at, fragment] of fragments.entries()) {
      this.send({ watchId: watch.id, header, fragment: at + 1 < fragments.length, events: fragment });
    }
  }

  /** Responds to a progress request once all watches of the stream have delivered their events. */
  private sendProgress(): void {
    if (!this.progressRequested || this.blocked) return;
    for (const { watcher } of this.watches.values()) if (watcher.progress() === undefined) return;
    this.progressRequested = false;
    this.send({ watchId: ALL_WATCHERS });
  }

  private notifyProgress(): void {
    const now = performance.now();
    for (const watch of this.watches.values()) {
      if (this.blocked) return;
      if (!watch.progressNotify || now - watch.sentAt < PROGRESS_MS - 1) continue;
      const revision = watch.watcher.progress();
      if (revision === undefined) continue;
      watch.sentAt = now;
      this.send({ watchId: watch.id, header: this.requests.header(revision) });
    }
    this.sendProgress();
  }

  /** Closes the stream when this member has no leader, so that the client reconnects to another member. */
  private checkLeader(): void {
    if (this.requests.replica.currentLeader !== 0n) {
      this.leaderlessSince = undefined;
      return;
    }
    this.leaderlessSince ??= performance.now();
    if (performance.now() - this.leaderlessSince < NO_LEADER_MS) return;
    this.close();
    this.stream.emit("error", { code: status.UNAVAILABLE, details: SERVER_ERRORS.noLeader[1] });
  }

  private send(response: Partial<WatchResponse>): void {
    if (this.closed) return;
    const more = this.stream.write({
      header: this.requests.header(),
      watchId: 0n,
      created: false,
      canceled: false,
      compactRevision: 0n,
      cancelReason: "",
      fragment: false,
      events: [],
      ...response,
    });
    if (!more) this.blocked = true;
  }

  private close(): void {
    this.closed = true;
    clearTimeout(this.delayed);
    for (const timer of this.timers.splice(0)) clearInterval(timer);
    for (const watch of [...this.watches.values()]) this.remove(watch);
  }
}

/** Splits events into fragments of limited size. A single event can exceed the limit. */
function split(events: WatchResponse["events"]): WatchResponse["events"][] {
  const fragments: WatchResponse["events"][] = [[]];
  let bytes = 0;
  for (const event of events) {
    const size = sizeOf(event.kv) + sizeOf(event.prevKv);
    const fragment = fragments.at(-1)!;
    if (fragment.length > 0 && (bytes + size > FRAGMENT_BYTES || fragment.length >= BATCH_EVENTS)) {
      fragments.push([event]);
      bytes = size;
    } else {
      fragment.push(event);
      bytes += size;
    }
  }
  return fragments;
}

function sizeOf(kv: WatchResponse["events"][number]["kv"]): number {
  return kv === undefined ? 0 : kv.key.length + kv.value.length;
}
