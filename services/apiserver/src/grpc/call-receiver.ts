import { type ServerHttp2Stream, constants } from "node:http2";
import {
  type Metadata,
  type ServerInterceptingCallInterface,
  ServerInterceptingCall,
  type ServerInterceptor,
  type ServerListener,
  status,
} from "@grpc/grpc-js";
import { TriremeError, assert, errorFrom } from "@trireme/base";
import { HTTP_STATUS } from "@trireme/api";
import { FairSet, type InFlightLimits } from "@trireme/overload";
import { MAX_UNPRIVILEGED_BODY_BYTES } from "../http/body.ts";
import { resetHalfClosed } from "../http/half-closed.ts";
import type { Caller } from "../request/request.ts";
import { flowOf } from "../request/user.ts";
import { type CallAuthenticator, PARSING_METHODS } from "./call-authenticator.ts";
import { toGrpcError } from "./errors.ts";

/** Maximum time for a call's message to arrive, as for REST request bodies. */
const MESSAGE_TIMEOUT_MS = 30_000;

/** A client that reads nothing for this long is disconnected. */
const STALL_TIMEOUT_MS = 60_000;

/** Size limit for health check messages, which are unauthenticated and contain only a service name. */
const MAX_HEALTH_MESSAGE_BYTES = 4096;
const HEALTH_SERVICE = "/grpc.health.v1.Health/";

/**
 * Maximum number of concurrent health calls, including watches. At the limit, the oldest call from the client address
 * with the most open calls is reset.
 */
const MAX_HEALTH_CALLS = 256;

/** An authenticated call. */
export interface ReceivedCall {
  readonly caller: Caller;
  /** Calls `release` when the call is closed, after the client has read the response. */
  hold(release: () => void): void;
  reset(): void;
}

export interface ReceiverParts {
  readonly authenticator: CallAuthenticator;
  readonly limits: InFlightLimits;
  /** Called when a call is rejected before its handler runs. */
  readonly onRejected: (code: number) => void;
}

/** Authenticates calls before reading their messages, and bounds the memory and time spent receiving them. */
export class CallReceiver {
  private readonly parts: ReceiverParts;
  private readonly received = new WeakMap<Metadata, ReceivedCall>();
  private readonly health = new FairSet<ServerHttp2Stream>({ members: MAX_HEALTH_CALLS });

  constructor(parts: ReceiverParts) {
    this.parts = parts;
  }

  /** Interceptor applied to every call. */
  readonly interceptor: ServerInterceptor = (method, call) => {
    const { incomingEncoding, stream } = internalsOf(call);
    stream.once("finish", () => resetHalfClosed(stream));
    stream.setTimeout(STALL_TIMEOUT_MS, () => stream.writableLength > 0 && reset(stream));
    if (incomingEncoding !== "identity") {
      // The limits count received bytes, and gzip would multiply them by a thousand.
      const refusal = { code: status.UNIMPLEMENTED, details: "compressed requests are not supported" };
      return new ServerInterceptingCall(call, { start: () => call.sendStatus(refusal) });
    }
    const listener = method.path.startsWith(HEALTH_SERVICE)
      ? this.receiveHealth(stream)
      : this.receive(method, call, stream);
    return new ServerInterceptingCall(call, { start: (next) => next(listener) });
  };

  /** Returns the state that the interceptor recorded for a call. */
  of(call: { readonly metadata: Metadata }): ReceivedCall {
    const received = this.received.get(call.metadata);
    assert(received !== undefined, "call bypassed the interceptor");
    return received;
  }

  private receive(
    { path, requestStream, responseStream }: Parameters<ServerInterceptor>[0],
    call: ServerInterceptingCallInterface,
    stream: ServerHttp2Stream,
  ): ServerListener {
    const { authenticator, onRejected } = this.parts;
    const held: (() => void)[] = [];
    const hold = (release: () => void): void => {
      if (stream.closed) release();
      else held.push(release);
    };
    stream.once("close", () => {
      for (const release of held.splice(0)) release();
    });
    const goAway = (): void => stream.session?.close();
    let arrived = (): void => {};
    let isRefused = false;
    const refuse = (thrown: unknown): void => {
      isRefused = true;
      arrived();
      onRejected(HTTP_STATUS[errorFrom(thrown).code]);
      const { code, details, metadata } = toGrpcError(thrown);
      call.sendStatus({ code: code!, details: details!, metadata: metadata! });
    };
    return {
      onReceiveMetadata: (metadata, next) => {
        const begin = async (): Promise<void> => {
          const described = { path, metadata, getPeer: () => call.getPeer() };
          const caller = await authenticator.authenticate(described, goAway);
          if (responseStream) hold(authenticator.onRevoked(described, caller, () => reset(stream)));
          this.received.set(metadata, { caller, hold, reset: () => reset(stream) });
          // Any user may call the other methods, which parse their selectors in order to authorize them.
          const maxBytes = PARSING_METHODS.includes(path) ? Infinity : MAX_UNPRIVILEGED_BODY_BYTES;
          // Handlers of bidirectional streams read the messages themselves.
          if (!requestStream) arrived = this.expectMessage(stream, caller, hold, refuse, maxBytes);
          next(metadata);
        };
        begin().catch(refuse);
      },
      onReceiveHalfClose: (next) => {
        arrived();
        if (!isRefused) next();
      },
    };
  }

  /** Charges an incoming message to the caller's in-flight limits. Returns a function to call once it has arrived. */
  private expectMessage(
    stream: ServerHttp2Stream,
    { user, actor = user }: Caller,
    hold: ReceivedCall["hold"],
    refuse: (thrown: unknown) => void,
    maxBytes: number,
  ): () => void {
    const { limits } = this.parts;
    let bytes = 0;
    const release = limits.admit(flowOf(actor), "receiving");
    const count = (chunk: Buffer): void => {
      bytes += chunk.length;
      try {
        if (bytes > maxBytes) throw new TriremeError("RequestEntityTooLarge", `the request exceeds ${maxBytes} bytes`);
        hold(limits.admit(flowOf(actor), "bufferedBytes", chunk.length));
      } catch (thrown) {
        refuse(thrown);
      }
    };
    const timer = setTimeout(() => refuse(tooSlow()), MESSAGE_TIMEOUT_MS);
    const end = (): void => {
      clearTimeout(timer);
      stream.off("data", count);
      release();
    };
    stream.on("data", count);
    hold(end);
    return end;
  }

  private receiveHealth(stream: ServerHttp2Stream): ServerListener {
    const evicted = this.health.add(stream, stream.session?.socket.remoteAddress ?? "");
    if (evicted !== undefined) reset(evicted);
    stream.once("close", () => this.health.delete(stream));
    let bytes = 0;
    stream.on("data", (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > MAX_HEALTH_MESSAGE_BYTES) reset(stream);
    });
    return {};
  }
}

interface CallInternals {
  /** grpc-js has no API for resetting a stream, and would wait forever for an incomplete message. */
  readonly stream: ServerHttp2Stream;
  /** The header `grpc-encoding`, which grpc-js removes from the metadata. */
  readonly incomingEncoding: string;
}

function internalsOf(call: ServerInterceptingCallInterface): CallInternals {
  const { incomingEncoding, stream } = call as Partial<CallInternals>;
  assert(stream !== undefined && incomingEncoding !== undefined, "private fields not found in the grpc-js call");
  return { incomingEncoding, stream };
}

/** Resets the stream with CANCEL. A graceful close would wait until the client has read all buffered data. */
function reset(stream: ServerHttp2Stream): void {
  stream.close(constants.NGHTTP2_CANCEL);
}

function tooSlow(): TriremeError {
  return new TriremeError("Timeout", `timed out reading the request message after ${MESSAGE_TIMEOUT_MS / 1000} s`);
}
