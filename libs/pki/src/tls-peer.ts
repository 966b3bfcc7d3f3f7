import type { PeerCertificate, TLSSocket } from "node:tls";
import { BoundedMap } from "@trireme/base";

/** The client of a connection. Neither field is set if it has presented no certificate. */
export interface TlsPeer {
  /** Set only if it is verified. Connections with the same certificate share this object, so do not change it. */
  readonly certificate?: PeerCertificate;
  /** OpenSSL's reason for rejecting the certificate. */
  readonly problem?: string;
}

/** A property instead of a WeakMap, because HTTP/2 exposes only a proxy of its socket. */
const PEER = Symbol("peer");

/** Verified client certificates by fingerprint, about 4 KB each. */
const parsed = new BoundedMap<string, PeerCertificate>(256);

/** Returns the client of a server's connection. The first call, at the end of the handshake, fixes the result. */
export function tlsPeerOf(socket: TLSSocket & { [PEER]?: TlsPeer }): TlsPeer {
  if (socket[PEER] !== undefined) return socket[PEER];
  const peer = readPeer(socket);
  socket[PEER] = peer;
  // grpc-js calls this method for each call.
  socket.getPeerCertificate = (() => peer.certificate ?? {}) as TLSSocket["getPeerCertificate"];
  return peer;
}

/** A call that a gRPC server has received through a `TlsListener`. */
export interface TlsCall {
  getAuthContext(): { readonly sslPeerCertificate?: PeerCertificate } | null;
}

/** Returns the verified client certificate of a call's connection, if it has one. */
export function certificateOfCall(call: TlsCall): PeerCertificate | undefined {
  return call.getAuthContext()?.sslPeerCertificate;
}

function readPeer(socket: TLSSocket): TlsPeer {
  const id = socket.authorized ? socket.getPeerX509Certificate()?.fingerprint256 : undefined;
  if (id === undefined) {
    const hasCertificate = socket.getPeerCertificate()?.raw !== undefined;
    return hasCertificate ? { problem: String(socket.authorizationError) } : {};
  }
  const certificate = parsed.get(id) ?? socket.getPeerCertificate();
  parsed.set(id, certificate);
  // A resumed session inherits the result of its first handshake, and each resumption yields a new ticket.
  if (Date.parse(certificate.valid_to) < Date.now()) return { problem: "CERT_HAS_EXPIRED" };
  return { certificate };
}
