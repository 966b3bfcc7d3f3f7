import type { Socket } from "node:net";
import { ReadBuffer } from "@trireme/base";
import { nextBacklogTurn } from "./backlog-turn.ts";
import { FairSet } from "./fair-set.ts";
import { FairStack } from "./fair-stack.ts";

/** Handshakes started per event loop iteration. Each takes a millisecond or two of CPU time. */
const HANDSHAKES_PER_TURN = 4;

/** Maximum number of queued connections. When it is reached, the busiest address loses its oldest connection. */
const MAX_WAITING = 4096;

/**
 * No backoff applies up to this many waiting connections. Otherwise most of a burst would time out on a busy server.
 */
const MAX_BURST = 1024;

/** Maximum size of a ClientHello: one TLS record with its header (RFC 8446, 5.1). */
const MAX_HELLO_BYTES = 2 ** 14 + 5;

/**
 * Schedules TLS handshakes so that a connection flood does not delay established connections or other clients. No
 * handshake is started for a connection that sends nothing or closes while queued.
 *
 * Client addresses are served round-robin. Clients behind a load balancer share an address, so each address is
 * subdivided by ClientHello size, which varies between TLS implementations. Within a group the newest connection goes
 * first, since older ones are more likely to time out anyway (Maurer, "Fail at Scale", 2015).
 */
export class HandshakeQueue {
  private readonly handshake: (socket: Socket) => void;
  private readonly timeoutMs: number;
  private readonly waiting = new FairSet<Socket>({ members: MAX_WAITING });
  private readonly ready = new FairStack<() => void>();
  private immediateStarts = 0;
  private isScheduled = false;

  /** Connections that are not passed to `handshake` within `timeoutMs` are closed. */
  constructor(handshake: (socket: Socket) => void, timeoutMs: number) {
    this.handshake = handshake;
    this.timeoutMs = timeoutMs;
  }

  /** Queues a connection once its first bytes arrive. */
  add(socket: Socket): void {
    const address = socket.remoteAddress ?? "";
    const hello = new ReadBuffer();
    let flow: (string | number)[] = [];
    const close = (): void => void socket.destroy();
    const timer = setTimeout(close, this.timeoutMs);
    const receive = (chunk: Buffer): void => {
      if (hello.append(chunk).length > MAX_HELLO_BYTES) return close();
      if (flow.length > 0) return;
      flow = [address, chunk.length];
      if (this.ready.push(start, flow) === 1 && this.claimImmediateStart()) start();
      else this.schedule();
    };
    const leave = (): void => {
      clearTimeout(timer);
      this.waiting.delete(socket);
      this.ready.delete(start, flow);
    };
    const start = (): void => {
      if (socket.destroyed) return;
      leave();
      socket
        .pause()
        .off("data", receive)
        .off("end", close)
        .off("error", close)
        .off("close", leave)
        .unshift(hello.take());
      this.handshake(socket);
    };
    this.waiting.add(socket, address)?.destroy();
    socket.on("data", receive).on("end", close).on("error", close).on("close", leave);
  }

  /** Closes all connections that have not started their handshake. */
  clear(): void {
    for (const socket of this.waiting) socket.destroy();
  }

  /** Tries to claim one of this event loop iteration's slots for starting a handshake without queueing. */
  private claimImmediateStart(): boolean {
    if (this.immediateStarts === 0) setImmediate(() => (this.immediateStarts = 0));
    return ++this.immediateStarts <= HANDSHAKES_PER_TURN;
  }

  private schedule(): void {
    if (this.isScheduled || this.ready.isEmpty) return;
    this.isScheduled = true;
    const nextTurn = this.waiting.size > MAX_BURST ? nextBacklogTurn : setImmediate;
    nextTurn(() => {
      this.isScheduled = false;
      for (let i = 0; i < HANDSHAKES_PER_TURN; i++) this.ready.pop()?.();
      this.schedule();
    });
  }
}
