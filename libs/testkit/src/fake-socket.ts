import { randomUUID } from "node:crypto";
import type { TLSSocket } from "node:tls";

/** Returns a server's socket after its handshake. The client's certificate is verified unless `problem` is given. */
export function fakeTlsSocket(certificate?: object, problem?: string): TLSSocket {
  const socket = {
    authorized: certificate !== undefined && problem === undefined,
    authorizationError: problem,
    getPeerX509Certificate: () => ({ fingerprint256: randomUUID() }),
    getPeerCertificate: () => certificate ?? {},
  };
  return socket as unknown as TLSSocket;
}
