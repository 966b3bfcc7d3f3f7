import type { Server, TLSSocket } from "node:tls";
import { ConnectionGuard, type Port, PortListener } from "@trireme/overload";
import { HANDSHAKE_TIMEOUT_MS, type TlsServerOptions, createTlsServer } from "./tls-server.ts";

/**
 * Default connection limits per process. A client typically opens 1 to 100 connections, each of which costs a file
 * descriptor and about 50 KB.
 */
export const CONNECTION_BOUNDS = { unauthenticated: 1024, authenticated: 8192, perUser: 1024 } as const;

export interface TlsListenerOptions extends Pick<TlsServerOptions, "files" | "rejectUnauthorized"> {
  /** Called with each connection once its handshake completes. */
  readonly onConnection: (socket: TLSSocket) => void;
  /** Reports failed connections and handshakes, which are normal, e.g. when a client resets a connection. */
  readonly onError: (message: string, error: Error) => void;
  /** Connection limits shared with other listeners of the process. Defaults to per-listener limits. */
  readonly connections?: ConnectionGuard;
  /** Default: {@link HANDSHAKE_TIMEOUT_MS}. */
  readonly handshakeTimeoutMs?: number;
}

/**
 * Terminates TLS for a gRPC server. The built-in TLS in grpc-js is unsuitable: it can reject an invalid client
 * certificate only by failing the handshake, cannot distinguish untrusted certificates from missing ones, and reparses
 * the certificate on every call.
 */
export class TlsListener {
  private readonly server: Server;
  private readonly listener: PortListener;
  /** Open connections by peer address, as gRPC reports it. */
  private readonly sockets = new Map<string, TLSSocket>();

  constructor(options: TlsListenerOptions) {
    const { files, rejectUnauthorized, onConnection, onError } = options;
    const { connections = new ConnectionGuard(CONNECTION_BOUNDS), handshakeTimeoutMs = HANDSHAKE_TIMEOUT_MS } = options;
    this.server = createTlsServer("tls", {
      files,
      connections,
      rejectUnauthorized,
      ALPNProtocols: ["h2"],
      handshakeTimeout: handshakeTimeoutMs,
    });
    this.listener = new PortListener(this.server, handshakeTimeoutMs);
    this.server.on("secureConnection", (socket) => {
      // Its certificate was rejected.
      if (socket.destroyed) return;
      const peer = `${socket.remoteAddress}:${socket.remotePort}`;
      socket.on("error", (error) => onError("connection failed", error));
      if (this.sockets.has(peer)) {
        // A client may connect from the same source port to two addresses of this server. gRPC would report the same
        // peer for both connections.
        onError("connection refused", new Error(`${peer} is already connected`));
        socket.destroy();
        return;
      }
      this.sockets.set(peer, socket);
      socket.on("close", () => this.sockets.delete(peer));
      onConnection(socket);
    });
    this.server.on("tlsClientError", (error) => onError("tls handshake failed", error));
  }

  /** Returns the open connection of a peer (`address:port`), if any. */
  socketOf(peer: string): TLSSocket | undefined {
    return this.sockets.get(peer);
  }

  /** Starts listening and returns the bound port (ephemeral if `port` is 0). */
  async listen(port: Port, address: string): Promise<number> {
    return this.listener.listen(port, address);
  }

  /** Stops accepting connections. Existing connections stay open. */
  close(): void {
    void this.listener.close();
  }

  /** Closes all open connections. */
  destroyConnections(): void {
    for (const socket of this.sockets.values()) socket.destroy();
  }
}
