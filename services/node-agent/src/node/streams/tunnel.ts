import type { Duplex } from "node:stream";
import type { ServerDuplexStream } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import type { TunnelHeader, TunnelOpen, TunnelRequest, TunnelResponse } from "@trireme/proto/trireme/node/v1/node";

/** The gRPC side of a tunnel. */
export type TunnelCall = ServerDuplexStream<TunnelRequest, TunnelResponse>;

/** Response of the runtime's streaming server: an upgraded connection or a rejection. */
export type OpenedStream =
  | {
      readonly status: number;
      readonly headers: readonly TunnelHeader[];
      readonly socket: Duplex;
      /** Bytes that followed the response headers. */
      readonly head: Buffer;
    }
  | { readonly status: number; readonly message: string; readonly socket?: undefined };

/** Opens exec, attach and port-forward streams. */
export interface StreamSource {
  open(request: TunnelOpen, signal: AbortSignal): Promise<OpenedStream>;
}

/** Kubelet's default for `streamingConnectionIdleTimeout`. */
const IDLE_MS = 4 * 60 * 60 * 1000;

/** Timeout for the first message. */
const OPEN_TIMEOUT_MS = 10_000;

const EMPTY = Buffer.alloc(0);

/** Serves one tunnel with back-pressure in both directions. Resolves when it is closed. */
export async function serveTunnel(call: TunnelCall, source: StreamSource): Promise<void> {
  const closed = new AbortController();
  const ended = new Promise<void>((resolve) => {
    const end = (): void => {
      closed.abort(new Error("the client disconnected"));
      resolve();
    };
    for (const event of ["cancelled", "close", "error"]) call.once(event, end);
  });
  const opened = await source.open(await firstMessage(call), closed.signal);
  if (opened.socket === undefined) {
    call.write({ opened: { status: opened.status, headers: [], message: opened.message }, data: EMPTY });
    call.end();
    return;
  }
  const { socket, head } = opened;
  if (closed.signal.aborted) {
    socket.destroy();
    return;
  }
  closed.signal.addEventListener("abort", () => socket.destroy(), { once: true });
  const idle = setTimeout(() => socket.destroy(), IDLE_MS).unref();
  socket.once("close", () => clearTimeout(idle));
  call.write({ opened: { status: opened.status, headers: [...opened.headers], message: "" }, data: EMPTY });

  const forward = (data: Buffer): void => {
    idle.refresh();
    if (call.write({ data })) return;
    socket.pause();
    call.once("drain", () => socket.resume());
  };
  if (head.length > 0) forward(head);
  socket.on("data", forward);
  socket.once("end", () => call.end());
  socket.once("error", () => call.end());
  socket.once("close", () => {
    call.end();
    // Discard any further client input.
    call.resume();
  });

  call.on("data", ({ data }: TunnelRequest) => {
    idle.refresh();
    if (socket.destroyed || socket.writableEnded || socket.write(data)) return;
    call.pause();
    socket.once("drain", () => call.resume());
  });
  call.once("end", () => socket.end());
  call.resume();
  await Promise.race([ended, new Promise((resolve) => socket.once("close", resolve))]);
}

/** Returns the `open` field of a call's first message. Throws BadRequest if it is missing. */
export function firstMessage<T>(call: ServerDuplexStream<{ open?: T | undefined }, unknown>): Promise<T> {
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new TriremeError("BadRequest", "the first message of a stream must be `open`"));
    const timer = setTimeout(fail, OPEN_TIMEOUT_MS);
    call.once("data", ({ open }: { open?: T }) => {
      clearTimeout(timer);
      call.pause();
      if (open === undefined) fail();
      else resolve(open);
    });
    call.once("end", () => {
      clearTimeout(timer);
      fail();
    });
  });
}
