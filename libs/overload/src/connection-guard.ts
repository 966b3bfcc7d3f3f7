import { FairSet } from "./fair-set.ts";

/** The part of a socket that identifies a connection. Sockets of `node:net` and `node:tls` are assignable to it. */
export interface Connection {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
  readonly localAddress?: string | undefined;
  readonly localPort?: number | undefined;
}

/** A socket emitted by a server's `connection` event. */
export interface AcceptedSocket extends Connection {
  destroy(): unknown;
  once(event: "close", listener: () => void): unknown;
}

/** A client certificate, as `node:tls` returns it. `raw` is its DER encoding. */
export interface ClientCertificate {
  readonly subject?: { readonly CN?: unknown; readonly OU?: unknown };
  readonly raw?: Uint8Array;
}

/** Decides whether a certificate that the handshake has verified still identifies its holder. */
export interface CertificateFilter {
  accepts(certificate: ClientCertificate): boolean;
  /** Registers a listener that is called when a decision may have changed. */
  onChange(listener: () => void): unknown;
}

/** Per-process limits on open connections. */
export interface ConnectionBounds {
  /** Maximum number of unauthenticated connections, including those still in the TLS handshake. */
  readonly unauthenticated: number;
  readonly authenticated: number;
  /** Maximum number of authenticated connections per user. */
  readonly perUser: number;
}

/**
 * Number of failed authentication attempts after which a connection is closed. Verifying that many credentials is
 * cheaper than a TLS handshake, so they put no more load on the server than reconnecting does.
 */
const MAX_REFUSED_CREDENTIALS = 20;

/**
 * Limits the open connections of one or more listeners. Unauthenticated connections have a separate limit, so they
 * never displace authenticated ones. When a limit is reached, the guard closes the least recently used connection of
 * the source (address or user) with the most connections. New connections are never refused. There is no per-address
 * limit, since all clients behind a load balancer share an address.
 */
export class ConnectionGuard {
  private readonly unauthenticated: FairSet<AcceptedSocket>;
  private readonly authenticated: FairSet<AcceptedSocket>;
  /** Accepted TCP sockets by connection key. The TLS socket is a different object but has the same key. */
  private readonly accepted = new Map<string, AcceptedSocket>();
  private readonly certificates = new WeakMap<AcceptedSocket, ClientCertificate>();
  private readonly refusals = new WeakMap<AcceptedSocket, number>();
  private readonly filter: CertificateFilter | undefined;

  /** Closes each connection whose certificate `filter` rejects, after its handshake or later. */
  constructor(bounds: ConnectionBounds, filter?: CertificateFilter) {
    this.filter = filter;
    filter?.onChange(() => {
      for (const socket of this.accepted.values()) {
        const certificate = this.certificates.get(socket);
        if (certificate !== undefined && !filter.accepts(certificate)) socket.destroy();
      }
    });
    this.unauthenticated = new FairSet({ members: bounds.unauthenticated });
    this.authenticated = new FairSet({ members: bounds.authenticated, perGroup: bounds.perUser });
  }

  /** Starts tracking a newly accepted connection, before its TLS handshake. */
  accept(socket: AcceptedSocket): void {
    const key = connectionKey(socket);
    this.accepted.set(key, socket);
    socket.once("close", () => {
      this.unauthenticated.delete(socket);
      this.authenticated.delete(socket);
      if (this.accepted.get(key) === socket) this.accepted.delete(key);
    });
    this.unauthenticated.add(socket, socket.remoteAddress ?? "")?.destroy();
  }

  /** Records the end of a TLS handshake. A verified client certificate marks the connection as authenticated. */
  secure(socket: AcceptedSocket, certificate: ClientCertificate | undefined): void {
    if (certificate === undefined) return this.touch(socket);
    if (this.filter?.accepts(certificate) === false) return void socket.destroy();
    const accepted = this.accepted.get(connectionKey(socket));
    if (accepted !== undefined) this.certificates.set(accepted, certificate);
    this.authenticate(socket, String(certificate.subject?.CN));
  }

  /** Marks a connection as authenticated by `user` and as recently used. */
  authenticate(connection: Connection, user: string): void {
    const socket = this.accepted.get(connectionKey(connection));
    if (socket === undefined) return;
    if (this.authenticated.has(socket)) {
      this.authenticated.touch(socket);
      return;
    }
    this.unauthenticated.delete(socket);
    this.authenticated.add(socket, user)?.destroy();
  }

  /** Marks an unauthenticated connection as recently used. Load balancer health checks carry no credentials. */
  touch(connection: Connection): void {
    const socket = this.accepted.get(connectionKey(connection));
    if (socket !== undefined) this.unauthenticated.touch(socket);
  }

  /** Records a failed authentication attempt. Closes an unauthenticated connection that reaches the limit. */
  refuse(connection: Connection): void {
    const socket = this.accepted.get(connectionKey(connection));
    if (socket === undefined) return;
    const refusals = (this.refusals.get(socket) ?? 0) + 1;
    this.refusals.set(socket, refusals);
    if (refusals >= MAX_REFUSED_CREDENTIALS && !this.authenticated.has(socket)) socket.destroy();
  }

  /** Closes all other connections. */
  closeAllBut(connection: Connection): void {
    for (const [key, socket] of this.accepted) if (key !== connectionKey(connection)) socket.destroy();
  }

  isAuthenticated(connection: Connection): boolean {
    const socket = this.accepted.get(connectionKey(connection));
    return socket !== undefined && this.authenticated.has(socket);
  }
}

/**
 * Returns a key for an open connection: its remote and local address and port. Closed connections have no addresses.
 */
export function connectionKey({ remoteAddress, remotePort, localAddress, localPort }: Connection): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
