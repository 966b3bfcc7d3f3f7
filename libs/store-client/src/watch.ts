import type { ClientDuplexStream } from "@grpc/grpc-js";
import { errorFrom, sleep } from "@trireme/base";
import type * as rpc from "@trireme/proto/etcdserverpb/rpc";
import type { Connection, Connections } from "./connection.ts";
import { COMPACTED, fromServiceError } from "./errors.ts";
import type { StoreWatchEnd, Watch, WatchHandlers, WatchRequest } from "./types.ts";
import { fromEvent, revisionOf } from "./wire.ts";

/** Delay between attempts to resume. */
const RETRY_MS = 100;

/** The ID can be constant because each stream carries only one watch. */
const WATCH_ID = 1n;

/** A watch that fails over to another member when its stream breaks, resuming after the last delivered revision. */
export class ResumingWatch implements Watch {
  private readonly connections: Connections;
  private readonly request: WatchRequest;
  private readonly handlers: WatchHandlers;
  private readonly onClose: () => void;
  private readonly closing = new AbortController();
  private stream: ClientDuplexStream<rpc.WatchRequest, rpc.WatchResponse> | undefined;
  private progressRequested = false;
  /** Next revision to deliver. If no start revision was requested, this is 0 until the watch is established. */
  private next: number;

  constructor(connections: Connections, request: WatchRequest, handlers: WatchHandlers, onClose: () => void) {
    this.connections = connections;
    this.request = request;
    this.handlers = handlers;
    this.onClose = onClose;
    this.next = request.startRevision ?? 0;
    void this.run();
  }

  requestProgress(): void {
    this.progressRequested = true;
    this.stream?.write({ requestUnion: { $case: "progressRequest", value: {} } });
  }

  close(): void {
    this.closing.abort(new Error("the watch is closed"));
    this.stream?.cancel();
    this.onClose();
  }

  private async run(): Promise<void> {
    const { signal } = this.closing;
    while (!signal.aborted) {
      let connection: Connection | undefined;
      try {
        // A member accepts a watch at any future revision. A linearizable read detects that the revision went back.
        if (this.stream !== undefined) await this.connections.readRevision();
        connection = await this.connections.connect(signal);
        if (signal.aborted) return;
        await this.runStream(connection);
      } catch (thrown) {
        if (signal.aborted) return;
        const error = errorFrom(thrown);
        if (error.code === "Cancelled") return;
        if (error.code === "Forbidden" || error.code === "BadRequest") {
          this.end({ code: error.code, message: error.message });
          return;
        }
        // The client has moved to another member.
        if (connection?.isRetired === true) continue;
        // Fail over to another member. Other requests share the connection and fail over too.
        if (connection !== undefined) this.connections.abandon(connection);
      }
      await sleep(RETRY_MS, signal).catch(() => undefined);
    }
  }

  /** Handles one stream until it ends. */
  private async runStream(connection: Connection): Promise<void> {
    const stream = connection.watch();
    this.stream = stream;
    stream.write({
      requestUnion: {
        $case: "createRequest",
        value: {
          key: Buffer.from(this.request.key, "utf8"),
          rangeEnd: Buffer.from(this.request.rangeEnd ?? "", "utf8"),
          startRevision: BigInt(this.next),
          progressNotify: this.request.progressNotify ?? false,
          filters: [],
          prevKv: this.request.prevKv ?? false,
          watchId: WATCH_ID,
          fragment: false,
        },
      },
    });
    if (this.progressRequested) stream.write({ requestUnion: { $case: "progressRequest", value: {} } });
    await new Promise<void>((resolve, reject) => {
      stream.on("data", (response: rpc.WatchResponse) => {
        this.connections.observe(response.header);
        if (!this.closing.signal.aborted) this.receive(response);
      });
      stream.on("error", (error) => reject(fromServiceError(error)));
      stream.on("end", resolve);
    });
  }

  private receive(response: rpc.WatchResponse): void {
    const revision = revisionOf(response.header);
    if (response.canceled) {
      const compactRevision = Number(response.compactRevision);
      const compacted = compactRevision > 0 || response.cancelReason === COMPACTED;
      this.end(
        compacted
          ? { code: "Expired", message: COMPACTED, compactRevision }
          : { code: "BadRequest", message: response.cancelReason },
      );
      return;
    }
    if (response.created) {
      if (this.next === 0) this.next = revision + 1;
      this.handlers.onCreated?.(revision);
      return;
    }
    if (response.events.length === 0) {
      // A progress notification. After a failover a lagging member can report an earlier revision.
      if (revision + 1 < this.next) return;
      this.next = revision + 1;
      this.progressRequested = false;
      this.handlers.onProgress?.(revision);
      return;
    }
    this.next = revision + 1;
    this.handlers.onEvents(response.events.map(fromEvent), revision);
  }

  end(reason: StoreWatchEnd): void {
    this.close();
    this.handlers.onEnd(reason);
  }
}
