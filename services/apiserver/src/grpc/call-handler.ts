import type { Deadline, Metadata, ServerDuplexStream, ServerWritableStream, handleUnaryCall } from "@grpc/grpc-js";
import { once } from "node:events";
import { TriremeError, errorFrom } from "@trireme/base";
import { HTTP_STATUS } from "@trireme/api";
import type { Seat } from "@trireme/overload";
import { REQUEST_TIMEOUT_MS } from "../http/request-handler.ts";
import type { Caller } from "../request/request.ts";
import { flowOf } from "../request/user.ts";
import type { GrpcParts } from "./call-authenticator.ts";
import { toGrpcError } from "./errors.ts";
import type { CallReceiver } from "./call-receiver.ts";

interface AnyCall {
  readonly cancelled: boolean;
  readonly metadata: Metadata;
  getDeadline(): Deadline;
  on(event: "cancelled", listener: () => void): unknown;
}

interface StreamCall extends AnyCall {
  end(): unknown;
  emit(event: "error", error: Error): unknown;
}

type CallSeat = Extract<Seat, "readOnly" | "mutating" | "longRunning">;

export interface CallContext {
  readonly caller: Caller;
  /** Reserves memory for the response until the client has read it. Throws TooManyRequests. */
  buffer(bytes: number): void;
  /** Takes another seat for a part of the call, and returns its release. Throws TooManyRequests. */
  admit(seat: Seat, amount?: number): () => void;
  /**
   * Waits until fair queuing admits the caller's next step, such as sending a message. Returns undefined if it need not
   * wait.
   */
  turn(): Promise<void> | undefined;
  /** Aborted when the client disconnects, the deadline expires, or the server stops. */
  readonly signal: AbortSignal;
  /** Throws once the call is cancelled. Call it before each write. */
  throwIfCancelled(): void;
}

/** Extra time, beyond the request timeout, that a client has to read the response. */
const UNREAD_TIMEOUT_MS = 5000;

/** Metric labels for ManifestService calls. A manifest can mix kinds, so a placeholder resource is used. */
export const MANIFESTS = {
  verb: "",
  group: "trireme.api",
  version: "v1",
  resource: "manifests",
  subresource: "",
  scope: "cluster",
  dry_run: "",
};

/** Runs authenticated calls: acquires an in-flight seat, runs the handler, and converts errors to a gRPC status. */
export class CallHandler {
  private readonly parts: GrpcParts;
  private readonly receiver: CallReceiver;
  private readonly stopping = new AbortController();

  constructor(parts: GrpcParts, receiver: CallReceiver) {
    this.parts = parts;
    this.receiver = receiver;
  }

  /** Returns a unary handler. Calls are subject to the same timeout as REST requests. */
  unary<Q, A>(
    method: string,
    seat: CallSeat,
    run: (context: CallContext, request: Q) => Promise<A>,
  ): handleUnaryCall<Q, A> {
    return (call, callback) => {
      let answered = false;
      const answer = (error: unknown, value?: A): void => {
        if (answered) return;
        answered = true;
        cancel();
        if (error === undefined) callback(null, value!);
        else callback(toGrpcError(error));
      };
      const cancel = this.parts.clock.after(REQUEST_TIMEOUT_MS, () => answer(timedOut()));
      const { hold, reset } = this.receiver.of(call);
      // Reset the stream if the client never reads the response.
      hold(this.parts.clock.after(REQUEST_TIMEOUT_MS + UNREAD_TIMEOUT_MS, reset));
      void this.run(method, seat, call, (context) => run(context, call.request)).then(
        (value) => answer(undefined, value),
        (thrown: unknown) => answer(thrown),
      );
    };
  }

  /** Returns a handler for server or bidirectional streams. */
  stream<C extends StreamCall>(
    method: string,
    run: (context: CallContext, call: C) => Promise<void>,
  ): (call: C) => void {
    return (call) => {
      void this.run(method, "longRunning", call, (context) => run(context, call)).then(
        () => call.end(),
        (thrown: unknown) => fail(call, thrown),
      );
    };
  }

  /** Ends open streams. Their clients reconnect to another server. */
  stop(): void {
    this.stopping.abort();
  }

  /** Runs a call and records its metrics. */
  private async run<T>(
    method: string,
    seat: CallSeat,
    call: AnyCall,
    act: (context: CallContext) => Promise<T>,
  ): Promise<T> {
    const { metrics, clock, log, limits, pacer } = this.parts;
    const started = clock.monotonic();
    let code = 200;
    const disconnected = new AbortController();
    call.on("cancelled", () => disconnected.abort());
    const deadline = Number(call.getDeadline());
    const throwIfCancelled = (): void => {
      // The deadline timer may fire late.
      if (clock.now() >= deadline) throw new TriremeError("Timeout", "call deadline exceeded");
      if (disconnected.signal.aborted || call.cancelled) throw new TriremeError("Cancelled", "the client disconnected");
    };
    try {
      throwIfCancelled();
      const { caller, hold } = this.receiver.of(call);
      const user = caller.actor ?? caller.user;
      hold(limits.admit(flowOf(user), seat));
      const buffer = (bytes: number): void => hold(limits.admit(flowOf(user), "bufferedBytes", bytes));
      const admit = (other: Seat, amount?: number): (() => void) => limits.admit(flowOf(user), other, amount);
      const turn = (): Promise<void> | undefined => pacer.turn(flowOf(user));
      await turn();
      throwIfCancelled();
      const signal = AbortSignal.any([disconnected.signal, this.stopping.signal]);
      return await this.untilStopped(seat, act({ caller, buffer, admit, turn, signal, throwIfCancelled }));
    } catch (thrown) {
      const error = errorFrom(thrown);
      code = HTTP_STATUS[error.code];
      if (error.code === "InternalError") log.error("grpc call failed", { method, err: thrown });
      throw thrown;
    } finally {
      const labels = { ...MANIFESTS, verb: method };
      metrics.request(labels, code, (clock.monotonic() - started) / 1000, seat === "longRunning");
    }
  }

  /** Aborts long-running calls at shutdown. Other calls run to completion. */
  private async untilStopped<T>(seat: CallSeat, work: Promise<T>): Promise<T> {
    if (seat !== "longRunning") return work;
    const { signal } = this.stopping;
    let onStop: (() => void) | undefined;
    const stopped = new Promise<never>((_, reject) => {
      onStop = () =>
        reject(new TriremeError("ServiceUnavailable", "this server is shutting down", { fix: "use another server" }));
      if (signal.aborted) onStop();
      else signal.addEventListener("abort", onStop, { once: true });
    });
    try {
      return await Promise.race([work, stopped]);
    } finally {
      signal.removeEventListener("abort", onStop!);
    }
  }
}

/** Ends a stream with an error status. Destroying it would not send a status, and the client would wait forever. */
export function fail(call: { emit(event: "error", error: Error): unknown }, thrown: unknown): void {
  call.emit("error", Object.assign(new Error(), toGrpcError(thrown)));
}

/** Writes a message and waits until the client can receive more. Rejects with Cancelled if it disconnects. */
export async function send<Q, A>(
  call: ServerWritableStream<Q, A> | ServerDuplexStream<Q, A>,
  message: A,
): Promise<void> {
  if (call.cancelled) throw new TriremeError("Cancelled", "the client disconnected");
  if (call.write(message)) return;
  const waiting = new AbortController();
  const { signal } = waiting;
  const disconnected = once(call, "cancelled", { signal }).then(() => {
    throw new TriremeError("Cancelled", "the client disconnected");
  });
  try {
    await Promise.race([once(call, "drain", { signal }), disconnected]);
  } finally {
    // Removes both listeners.
    waiting.abort();
  }
}

function timedOut(): TriremeError {
  return new TriremeError("Timeout", `the call did not complete within ${REQUEST_TIMEOUT_MS / 1000} s`);
}
