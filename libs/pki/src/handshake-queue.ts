import type { Socket } from "node:net";
import { FairSet, FairStack, nextBacklogTurn } from "@trireme/base";

/** Handshakes started per event loop iteration. Each takes a millisecond or two of CPU time. */
const HANDSHAKES_PER_TURN = 4;

/** At this limit, the oldest connection of the address with the most connections is closed. */
const MAX_WAITING = 4096;

/** Up to this many waiting connections, the queue does not rest: on a busy server, most of a burst would time out. */
const MAX_BURST = 1024;

/** Maximum size of a ClientHello: one TLS record with its header (RFC 8446, 5.1). */
const MAX_HELLO_BYTES = 2 ** 14 + 5;

/**
 * Schedules the TLS handshakes of accepted connections, so that a flood delays neither established connections nor the
 * new connections of other clients. Silent and abandoned connections cost no handshake.
 *
 * Client addresses take turns. All clients behind a load balancer share an address, so within an address the sizes of
 * the ClientHello take turns, which differ between TLS implementations. Among equal clients the newest is first, since
 * older ones are more likely to time out anyway (Maurer, "Fail at Scale", 2015).
 */
export class HandshakeQueue {
  private readonly handshake: (socket: Socket) => void;
  private readonly timeoutMs: number;
  private readonly waiting = new FairSet<Socket>({ members: MAX_WAITING });
  private readonly ready = new FairStack<() => void>();
  private shortcuts = 0;
  private isScheduled = false;

  /** Connections that are not passed to `handshake` within `timeoutMs` are closed. */
  constructor(handshake: (socket: Socket) => void, timeoutMs: number) {
    this.handshake = handshake;
    this.timeoutMs = timeoutMs;
  }

  /** Queues a connection once its first bytes arrive. */
  add(socket: Socket): void {
    const address = socket.remoteAddress ?? "";
    let hello = Buffer.alloc(0);
    let flow: (string | number)[] = [];
    const close = (): void => void socket.destroy();
    const timer = setTimeout(close, this.timeoutMs);
    const receive = (chunk: Buffer): void => {
      if (hello.length + chunk.length > MAX_HELLO_BYTES) return close();
      hello = Buffer.concat([hello, chunk]);
      if (flow.length > 0) return;
      flow = [address, chunk.length];
      if (this.ready.push(start, flow) === 1 && this.takeShortcut()) start();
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
      socket.pause().off("data", receive).off("end", close).off("error", close).off("close", leave).unshift(hello);
      this.handshake(socket);
    };
    this.waiting.add(socket, address)?.destroy();
    socket.on("data", receive).on("end", close).on("error", close).on("close", leave);
  }

  /** Closes all connections that have not started their handshake. */
  clear(): void {
    for (const socket of this.waiting) socket.destroy();
  }

  /** Whether a connection without others of its kind waiting may start at once. Limited per event loop iteration. */
  private takeShortcut(): boolean {
    if (this.shortcuts === 0) setImmediate(() => (this.shortcuts = 0));
    return ++this.shortcuts <= HANDSHAKES_PER_TURN;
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
