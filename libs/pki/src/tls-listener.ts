import { X509Certificate } from "node:crypto";
import { type PeerCertificate, type SecureContextOptions, type Server, type TLSSocket, createServer } from "node:tls";
import { BoundedMap } from "@trireme/base";
import { ConnectionGuard, type Port, PortListener } from "@trireme/overload";
import type { TlsFiles } from "./live-identity.ts";
import { certificatesIn } from "./rotation.ts";

const HANDSHAKE_TIMEOUT_MS = 10_000;

/**
 * Default connection limits per process. A client typically opens 1 to 100 connections, each of which costs a file
 * descriptor and about 50 KB.
 */
export const CONNECTION_BOUNDS = { unauthenticated: 1024, authenticated: 8192, perUser: 1024 } as const;

export const MIN_TLS_VERSION = "TLSv1.2";

/** Verified client certificates by fingerprint, about 4 KB each. */
const parsed = new BoundedMap<string, PeerCertificate>(256);

/**
 * Returns the TLS options of a server. The certificate is followed by its issuer, since OpenSSL otherwise builds and
 * verifies this chain in each handshake.
 */
export function serverContextOf({ ca, cert, key }: TlsFiles): SecureContextOptions {
  const chain = certificatesIn(String(cert));
  const leaf = chain.length === 1 ? new X509Certificate(cert) : undefined;
  const issuer = leaf && certificatesIn(String(ca)).find((one) => leaf.verify(new X509Certificate(one).publicKey));
  return { ca, cert: issuer === undefined ? cert : `${String(cert)}\n${issuer}`, key, minVersion: MIN_TLS_VERSION };
}

/** Reloads a server's certificate when its files change. Existing connections are unaffected. */
export function followTls(server: Pick<Server, "setSecureContext">, files: TlsFiles): void {
  files.onChange?.(() => server.setSecureContext(serverContextOf(files)));
}

export interface TlsListenerOptions {
  readonly files: TlsFiles;
  /**
   * Whether the handshake fails for clients without a trusted certificate. If false, they connect with
   * `socket.authorized` set to false, so that the server can respond with an error.
   */
  readonly rejectUnauthorized: boolean;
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
    this.server = createServer({
      ...serverContextOf(files),
      ...{ requestCert: true, rejectUnauthorized, ALPNProtocols: ["h2"] },
      handshakeTimeout: handshakeTimeoutMs,
    });
    this.listener = new PortListener(this.server, handshakeTimeoutMs);
    followTls(this.server, files);
    this.server.on("secureConnection", keepCertificate);
    connections.follow(this.server);
    this.server.on("secureConnection", (socket) => {
      // The guard has rejected its certificate.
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
    this.server.on("tlsClientError", (error, socket) => {
      onError("tls handshake failed", error);
      // Node reports a handshake timeout but does not close the connection.
      socket.destroy();
    });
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

/**
 * Caches the client's certificate, which cannot change: TLS 1.3 has no renegotiation, and Node does not verify a client
 * twice. Connections with the same verified certificate share the parsed object, so callers must not change it.
 */
export function keepCertificate(socket: TLSSocket): void {
  const id = socket.authorized ? socket.getPeerX509Certificate()?.fingerprint256 : undefined;
  const certificate = (id === undefined ? undefined : parsed.get(id)) ?? socket.getPeerCertificate();
  if (id !== undefined) parsed.set(id, certificate);
  socket.getPeerCertificate = (() => certificate) as TLSSocket["getPeerCertificate"];
}
