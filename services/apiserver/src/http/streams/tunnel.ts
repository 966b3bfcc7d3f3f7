import type { Duplex } from "node:stream";
import { whenClosed } from "@trireme/base";
import type { TunnelOpened, TunnelResponse } from "@trireme/proto/trireme/node/v1/node";
import { CONNECTION_LOST } from "../../egress/pod-channels.ts";
import type { Tunnel } from "../../egress/pod-streams.ts";
import { STREAM_STALL_TIMEOUT_MS, type Upgrade } from "../exchange.ts";
import type { SpdyStatus } from "./spdy-status.ts";

/** How long a client has to close its connection after the stream ends. */
const CLOSE_TIMEOUT_MS = 5000;

/** Runtime response headers that are forwarded to the client. */
const FORWARDED = new Set(["connection", "upgrade", "x-stream-protocol-version"]);

/** Completes a client's SPDY upgrade, using the runtime's response headers. */
export function acceptSpdy({ socket, head, detach }: Upgrade, opened: TunnelOpened): Duplex {
  detach();
  // The client may end its input and still read output.
  socket.allowHalfOpen = true;
  socket.write(responseHead(opened));
  if (head.length > 0) socket.unshift(head);
  return socket;
}

/**
 * Relays SPDY frames between a client and a pod stream until both are closed. If the pod stream breaks, `status` is
 * used to report the failure to the client.
 */
export async function forwardStream(socket: Duplex, { call }: Tunnel, status?: SpdyStatus): Promise<void> {
  const closed = new Promise<void>((resolve) => whenClosed(socket, resolve));
  const forwardInput = (data: Buffer): void => {
    status?.client(data);
    if (call.write({ data })) return;
    socket.pause();
    call.once("drain", () => socket.resume());
  };
  socket.on("data", forwardInput);
  socket.once("end", () => call.end());

  call.on("data", ({ data }: TunnelResponse) => {
    const whole = status === undefined ? data : status.runtime(data);
    if (whole.length === 0 || socket.write(whole)) return;
    call.pause();
    const stalled = setTimeout(() => socket.destroy(), STREAM_STALL_TIMEOUT_MS).unref();
    socket.once("drain", () => {
      clearTimeout(stalled);
      call.resume();
    });
  });
  const end = (): void => {
    const last = status?.failure(CONNECTION_LOST);
    if (last !== undefined && socket.writable) socket.write(last);
    socket.removeListener("data", forwardInput);
    socket.resume();
    socket.end();
    // Delay the destroy: a TCP reset would discard data that the client has not read yet.
    setTimeout(() => socket.destroy(), CLOSE_TIMEOUT_MS).unref();
  };
  call.once("end", end);
  // Without a status the connection is reset, so that the client detects the incomplete output.
  call.once("error", () => (status === undefined ? socket.destroy() : end()));
  if (socket.destroyed) call.cancel();
  call.resume();
  await closed;
}

/** Returns the status line and headers of the 101 response, including those forwarded from the runtime. */
export function responseHead(opened: TunnelOpened): string {
  const lines = opened.headers
    .filter(({ name, value }) => FORWARDED.has(name.toLowerCase()) && !/[\r\n]/.test(value))
    .map(({ name, value }) => `${name}: ${value}\r\n`);
  return `HTTP/1.1 101 Switching Protocols\r\n${lines.join("")}\r\n`;
}
