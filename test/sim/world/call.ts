// Carries simulated gRPC calls (./grpc.ts) over the simulated network. Messages are serialized, so that machines share
// no memory.
import { EventEmitter } from "node:events";
import { crc32 } from "node:zlib";
import type { Host } from "./host.ts";
import type { Connection } from "./network.ts";
import { world } from "./world.ts";

/** gRPC's status codes by name, and their names by code. */
export const status = {} as Record<string | number, number | string>;
for (const [code, name] of [
  "OK",
  "CANCELLED",
  "UNKNOWN",
  "INVALID_ARGUMENT",
  "DEADLINE_EXCEEDED",
  "NOT_FOUND",
  "ALREADY_EXISTS",
  "PERMISSION_DENIED",
  "RESOURCE_EXHAUSTED",
  "FAILED_PRECONDITION",
  "ABORTED",
  "OUT_OF_RANGE",
  "UNIMPLEMENTED",
  "INTERNAL",
  "UNAVAILABLE",
  "DATA_LOSS",
  "UNAUTHENTICATED",
].entries()) {
  status[code] = name;
  status[name] = code;
}

const CANCELLED = 1;
const UNKNOWN = 2;
export const DEADLINE_EXCEEDED = 4;
export const UNAVAILABLE = 14;

interface StatusObject {
  readonly code: number;
  readonly details: string;
}

export function errorOf({ code, details }: StatusObject): Error {
  return Object.assign(new Error(`${code} ${status[code]}: ${details}`), { code, details });
}

export class Metadata {
  get(_key: string): string[] {
    return [];
  }
}

export interface Method {
  readonly path: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  requestSerialize(value: unknown): Buffer;
  requestDeserialize(bytes: Buffer): unknown;
  responseSerialize(value: unknown): Buffer;
  responseDeserialize(bytes: Buffer): unknown;
}

export type Handler = (call: unknown, callback?: (error: unknown, response?: unknown) => void) => void;

/** The subset of a server that a call needs. */
interface Listener {
  readonly host: Host;
  readonly incarnation: number;
  readonly methods: ReadonlyMap<string, { readonly method: Method; readonly handler: Handler }>;
}

/** Lets the oracle observe the Raft messages that leave a machine. */
export const raftMessages: { onSend: (request: unknown) => void } = { onSend: () => undefined };

const RAFT_STREAM = "/trireme.raft.v1.PeerService/Connect";

/** Returns a caller's certificate. Test clients, which have no host, authenticate as API servers. */
function certificateOf(host: Host | undefined): object {
  if (host === undefined) return { subject: { CN: "client", O: "trireme:apiservers" }, subjectaltname: "" };
  return { subject: { CN: host.name }, subjectaltname: `IP Address:${host.address}` };
}

/** One side of a call. Emits the same events as a Node.js stream. */
export class CallStream extends EventEmitter {
  request: unknown;
  readonly metadata = new Metadata();
  private readonly call: Call;
  private readonly side: "client" | "server";
  private closed = false;
  private readonly received: unknown[] = [];
  private wake: (() => void) | undefined;
  private ended = false;
  private failure: Error | undefined;

  constructor(call: Call, side: "client" | "server") {
    super();
    this.call = call;
    this.side = side;
    // A server's handler may end the call with an error by emitting it.
    if (side === "server") this.on("error", (error: Partial<StatusObject>) => this.abort(error));
  }

  private abort({ code = UNKNOWN, details = "" }: Partial<StatusObject>): void {
    if (this.closed) return;
    this.finish();
    this.call.sendError({ code, details });
  }

  getAuthContext(): object {
    return { sslPeerCertificate: certificateOf(this.call.from) };
  }

  getPeer(): string {
    return this.call.from?.address ?? "client";
  }

  write(message: unknown): boolean {
    if (!this.closed) this.call.send(this.side, message);
    return true;
  }

  end(): void {
    if (this.closed && this.side === "client") return;
    this.call.end(this.side);
  }

  cancel(): void {
    this.closed = true;
    this.call.cancel();
  }

  destroy(): void {
    this.finish();
  }

  pause(): void {
    // No-op: simulated clients stay below the store's flow control limits.
  }

  resume(): void {
    // No-op, like pause().
  }

  isPaused(): boolean {
    return false;
  }

  receive(message: unknown): void {
    if (this.closed) return;
    if (this.listenerCount("data") > 0) this.emit("data", message);
    else {
      this.received.push(message);
      this.wake?.();
    }
  }

  /** Handles a half-close by the other side. */
  receiveEnd(): void {
    if (this.closed) return;
    this.ended = true;
    this.wake?.();
    this.emit("end");
  }

  /** Ends this side with an error. */
  fail(error: Error): void {
    if (this.closed) return;
    this.closed = true;
    this.failure = error;
    this.wake?.();
    // Unary calls report errors to their callback. As in Node, an unhandled "error" event ends the process.
    if (this.side === "server") this.emit("cancelled");
    else if (this.call.isStream) this.emit("error", error);
    this.emit("close");
  }

  finish(): void {
    if (this.closed) return;
    this.closed = true;
    this.emit("close");
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<unknown> {
    for (;;) {
      while (this.received.length > 0) yield this.received.shift();
      if (this.failure !== undefined) throw this.failure;
      if (this.ended) return;
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
      this.wake = undefined;
    }
  }
}

/**
 * Whether a batch contains forwarded proposals, which the simulation must not duplicate. Raft tolerates other
 * duplicates, but would append a proposal twice. Real streams never duplicate messages.
 */
function hasProposals(request: unknown): boolean {
  const { messages } = request as { messages: readonly { body?: { $case: string } }[] };
  return messages.some(({ body }) => body?.$case === "propose");
}

/** A call in progress. Preserves message order in each direction and fails if either process exits. */
export class Call implements Connection {
  readonly from: Host | undefined;
  readonly to: Host;
  readonly isStream: boolean;
  client: CallStream | undefined;
  private readonly fromIncarnation: number;
  private readonly server: Listener;
  private readonly method: Method;
  private readonly isRaft: boolean;
  private serverStream: CallStream | undefined;
  private readonly inOrder: (() => void)[] = [];
  private lastRequestAt = 0;
  private lastResponseAt = 0;
  private hasHandshake = false;
  private open = true;
  private readonly settle: (error: Error | null, response?: unknown) => void;

  constructor(server: Listener, method: Method, settle: (error: Error | null, response?: unknown) => void) {
    this.from = world.current;
    this.fromIncarnation = world.currentIncarnation;
    this.to = server.host;
    this.server = server;
    this.method = method;
    this.isRaft = method.path === RAFT_STREAM;
    this.isStream = method.requestStream || method.responseStream;
    this.settle = settle;
    world.network.open(this);
  }

  private atServer(ms: number, ordered: boolean, act: () => void): void {
    let at = world.now + ms;
    if (ordered) at = this.lastRequestAt = Math.max(at, this.lastRequestAt);
    if (ordered) this.inOrder.push(act);
    world.scheduleOn(this.to, this.server.incarnation, at - world.now, () => {
      // Events with equal times can swap, since their delays are rounded. The messages of a stream must not.
      const next = ordered ? this.inOrder.shift()! : act;
      if (this.open) next();
    });
  }

  private atClient(ms: number, act: () => void): void {
    this.lastResponseAt = Math.max(world.now + ms, this.lastResponseAt);
    world.scheduleOn(this.from, this.fromIncarnation, this.lastResponseAt - world.now, act);
  }

  /** Starts the handler at the server. */
  start(request: Buffer | undefined): void {
    const { network } = world;
    if (!network.reaches(this.from, this.to)) {
      network.counts.cut += 1;
      return;
    }
    this.atServer(network.delay(), true, () => {
      const entry = this.server.methods.get(this.method.path);
      if (entry === undefined) throw new Error(`${this.method.path} is not implemented`);
      const stream = new CallStream(this, "server");
      this.serverStream = stream;
      if (request !== undefined) stream.request = entry.method.requestDeserialize(request);
      if (this.method.responseStream) entry.handler(stream);
      else
        entry.handler(stream, (error, response) => {
          if (error === null || error === undefined) this.respond(entry.method.responseSerialize(response));
          else this.sendError(error as StatusObject);
        });
    });
  }

  private respond(bytes: Buffer): void {
    const { network } = world;
    if (!network.reaches(this.to, this.from)) return;
    world.trace(3, crc32(bytes));
    this.atClient(network.delay(), () => {
      this.close();
      this.settle(null, this.method.responseDeserialize(bytes));
    });
  }

  /** Ends the call with a server error. */
  sendError(error: StatusObject): void {
    const { network } = world;
    if (!network.reaches(this.to, this.from)) {
      // Break the stream, as in sendRequest. Otherwise the client would never detect that the server closed it.
      if (this.isStream) world.schedule(1000, () => this.broken());
      return;
    }
    this.atClient(network.delay(), () => {
      if (!this.open) return;
      this.close();
      this.client?.fail(errorOf(error));
      this.settle(errorOf(error));
    });
  }

  send(side: "client" | "server", message: unknown): void {
    if (!this.open) return;
    if (side === "client") this.sendRequest(message);
    else this.sendResponse(message);
  }

  private sendRequest(message: unknown): void {
    const { network } = world;
    const bytes = this.method.requestSerialize(message);
    const isUnreliable = this.isRaft && this.hasHandshake;
    if (this.isRaft && this.from !== undefined) raftMessages.onSend(message);
    this.hasHandshake = true;
    world.trace(1, crc32(bytes));
    if (!network.reaches(this.from, this.to)) {
      network.counts.cut += 1;
      // A TCP stream has no gaps: an undeliverable message breaks it.
      if (!this.isRaft) world.schedule(1000, () => this.broken());
      return;
    }
    for (const { ms, ordered } of isUnreliable
      ? network.deliveries(hasProposals(message))
      : [{ ms: network.delay(), ordered: true }]) {
      this.atServer(ms, ordered, () => {
        if (!network.reaches(this.from, this.to)) return;
        this.serverStream?.receive(this.method.requestDeserialize(bytes));
      });
    }
  }

  private sendResponse(message: unknown): void {
    const { network } = world;
    const entry = this.server.methods.get(this.method.path)!;
    const bytes = entry.method.responseSerialize(message);
    world.trace(2, crc32(bytes));
    if (!network.reaches(this.to, this.from)) return;
    this.atClient(network.delay(), () => {
      if (this.open) this.client?.receive(this.method.responseDeserialize(bytes));
    });
  }

  end(side: "client" | "server"): void {
    const { network } = world;
    if (side === "client") {
      this.atServer(network.delay(), true, () => this.serverStream?.receiveEnd());
      return;
    }
    this.serverStream?.finish();
    this.atClient(network.delay(), () => {
      if (!this.open) return;
      this.close();
      this.client?.receiveEnd();
      this.client?.finish();
    });
  }

  /** Cancels the call on behalf of the client. */
  cancel(): void {
    if (!this.open) return;
    this.close();
    world.scheduleOn(this.to, this.server.incarnation, world.network.delay(), () =>
      this.serverStream?.fail(errorOf({ code: CANCELLED, details: "cancelled" })),
    );
  }

  broken(): void {
    if (!this.open) return;
    this.close();
    const error = errorOf({ code: UNAVAILABLE, details: "Connection dropped" });
    world.scheduleOn(this.to, this.server.incarnation, 0, () => this.serverStream?.fail(error));
    world.scheduleOn(this.from, this.fromIncarnation, 0, () => {
      this.client?.fail(error);
      this.settle(error);
    });
  }

  private close(): void {
    this.open = false;
    world.network.close(this);
  }
}
