import type { ServerHttp2Session } from "node:http2";
import type { TLSSocket } from "node:tls";
import type { Clock } from "@trireme/base";
import { type ConnectionGuard, connectionKey } from "@trireme/overload";

/** Idle timeout of unauthenticated connections. Load balancers probe every few seconds. */
const UNAUTHENTICATED_IDLE_MS = 30_000;

/** Interval between sweeps for idle connections. */
const SWEEP_MS = 5000;

interface Open {
  readonly socket: TLSSocket;
  session?: ServerHttp2Session;
  /** Number of in-flight requests. */
  requests: number;
  idleSince: number;
}

interface Closing {
  once(event: "close", listener: () => void): unknown;
}

/** Tracks the open connections of an HTTPS server. Closes idle ones, and all of them at shutdown. */
export class OpenConnections {
  private readonly guard: Pick<ConnectionGuard, "isAuthenticated">;
  private readonly keepAliveMs: number;
  private readonly clock: Clock;
  private readonly open = new Map<string, Open>();
  private cancelSweep: (() => void) | undefined;
  private isDraining = false;

  constructor(guard: Pick<ConnectionGuard, "isAuthenticated">, keepAliveMs: number, clock: Clock) {
    this.guard = guard;
    this.keepAliveMs = keepAliveMs;
    this.clock = clock;
  }

  add(socket: TLSSocket): void {
    const key = connectionKey(socket);
    const connection: Open = { socket, requests: 0, idleSince: this.clock.monotonic() };
    this.open.set(key, connection);
    this.cancelSweep ??= this.clock.after(SWEEP_MS, () => this.sweep());
    socket.once("close", () => {
      if (this.open.get(key) === connection) this.open.delete(key);
      if (this.open.size > 0) return;
      this.cancelSweep?.();
      this.cancelSweep = undefined;
    });
  }

  addSession(session: ServerHttp2Session): void {
    const connection = this.open.get(connectionKey(session.socket));
    if (connection !== undefined) connection.session = session;
    if (this.isDraining) session.close();
  }

  /** Tracks a request until it closes. Returns the number of requests in flight on its connection. */
  use(socket: TLSSocket, request: Closing): number {
    const connection = this.open.get(connectionKey(socket));
    if (connection === undefined) return 0;
    connection.requests += 1;
    request.once("close", () => {
      connection.requests -= 1;
      connection.idleSince = this.clock.monotonic();
      if (this.isDraining && connection.requests === 0) end(connection);
    });
    return connection.requests;
  }

  /** Closes idle connections now, and busy ones after their last request. HTTP/2 clients receive a GOAWAY. */
  drain(): void {
    this.isDraining = true;
    for (const connection of this.open.values()) {
      if (connection.session !== undefined) connection.session.close();
      else if (connection.requests === 0) connection.socket.destroy();
    }
  }

  destroy(): void {
    for (const { socket, session } of this.open.values()) {
      session?.destroy();
      socket.destroy();
    }
  }

  private sweep(): void {
    this.cancelSweep = this.clock.after(SWEEP_MS, () => this.sweep());
    const now = this.clock.monotonic();
    for (const connection of this.open.values()) {
      const { requests, idleSince, socket, session } = connection;
      const limit = this.guard.isAuthenticated(socket) ? this.keepAliveMs : UNAUTHENTICATED_IDLE_MS;
      if (requests > 0 || now - idleSince < limit) continue;
      // A client that ignores a GOAWAY is disconnected by the next sweep.
      if (session === undefined || session.closed) socket.destroy();
      else end(connection);
    }
  }
}

/** Closes a connection without losing requests: HTTP/2 clients receive a GOAWAY and reconnect. */
function end({ socket, session }: Open): void {
  if (session === undefined) socket.end();
  else session.close();
}
