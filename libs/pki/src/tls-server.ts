import { X509Certificate } from "node:crypto";
import { type Http2SecureServer, type SecureServerOptions, createSecureServer } from "node:http2";
import { type Server as HttpsServer, type ServerOptions, createServer as createHttpsServer } from "node:https";
import { type SecureContextOptions, type Server, createServer } from "node:tls";
import type { ConnectionGuard } from "@trireme/overload";
import { certificatesIn } from "./rotation.ts";
import { tlsPeerOf } from "./tls-peer.ts";

export const HANDSHAKE_TIMEOUT_MS = 10_000;

/** With TLS 1.2, a client can renegotiate with another certificate, and Node reports one result for both. */
const MIN_TLS_VERSION = "TLSv1.3";

/** PEM-encoded server certificate, private key, and CA for verifying clients. */
export interface ServingTls {
  readonly ca: string | Buffer;
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
  /** Registers a listener for changes, if the files can change. May return a function that removes it. */
  onChange?(listener: () => void): (() => void) | void;
}

interface Servers {
  readonly tls: Server;
  readonly https: HttpsServer;
  readonly http2: Http2SecureServer;
}

type NodeOptions = ServerOptions & SecureServerOptions;

export interface TlsServerOptions extends Omit<
  NodeOptions,
  keyof SecureContextOptions | "requestCert" | "SNICallback"
> {
  readonly files: ServingTls;
  readonly connections: ConnectionGuard;
  /**
   * Whether clients without a verified certificate are disconnected. If false, the server can accept a token or respond
   * with an error.
   */
  readonly rejectUnauthorized: boolean;
}

const FACTORIES: { readonly [P in keyof Servers]: (options: NodeOptions) => Servers[P] } = {
  tls: createServer,
  https: createHttpsServer,
  http2: createSecureServer,
};

/**
 * Creates every TLS server of Trireme. It requires TLS 1.3, requests a client certificate, limits its connections, and
 * uses renewed files for new connections. {@link tlsPeerOf} returns the client of a connection.
 */
export function createTlsServer<P extends keyof Servers>(protocol: P, options: TlsServerOptions): Servers[P] {
  const { files, connections, ...others } = options;
  const server: Server = FACTORIES[protocol]({
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    ...others,
    ...serverContextOf(files),
    requestCert: true,
  });
  // A new context has new ticket keys, so no session outlasts a change of the CAs.
  const stopFollowing = files.onChange?.(() => server.setSecureContext(serverContextOf(files)));
  server.once("close", () => stopFollowing?.());
  server.on("connection", (socket) => connections.accept(socket));
  server.on("secureConnection", (socket) => {
    const { certificate } = tlsPeerOf(socket);
    if (certificate === undefined && options.rejectUnauthorized) socket.destroy();
    else connections.secure(socket, certificate);
  });
  // Node reports a handshake timeout but does not close the connection.
  server.on("tlsClientError", (_, socket) => socket.destroy());
  return server as Servers[P];
}

/** Uses other files for the clients that request `host` by SNI. They replace earlier files for this name. */
export function serveHostName(server: Server, host: string, files: Omit<ServingTls, "onChange">): void {
  server.addContext(host, serverContextOf(files));
}

/**
 * Returns all options of a context, since `setSecureContext` resets the omitted ones. The certificate is followed by
 * its issuer, since OpenSSL otherwise builds and verifies this chain in each handshake.
 */
export function serverContextOf({ ca, cert, key }: ServingTls): SecureContextOptions {
  const chain = certificatesIn(String(cert));
  const leaf = chain.length === 1 ? new X509Certificate(cert) : undefined;
  const issuer = leaf && certificatesIn(String(ca)).find((one) => leaf.verify(new X509Certificate(one).publicKey));
  return { ca, cert: issuer === undefined ? cert : `${String(cert)}\n${issuer}`, key, minVersion: MIN_TLS_VERSION };
}
