import { type PeerCertificate, type SecureContext, checkServerIdentity, createSecureContext } from "node:tls";

/** PEM-encoded client certificate, client key and server CA. */
export interface ClientTls {
  /** Undefined selects the public CAs. */
  readonly ca: string | Buffer | undefined;
  /** Undefined if the client authenticates with a token. */
  readonly cert: string | Buffer | undefined;
  readonly key: string | Buffer | undefined;
  /** The name that the server's certificate must have. Default: the host of its address. */
  readonly serverName?: string | undefined;
  readonly insecureSkipVerify?: boolean;
}

const contexts = new WeakMap<ClientTls, { readonly cert: ClientTls["cert"]; readonly context: SecureContext }>();

/** Returns the context of an identity. It is parsed once per certificate, which takes as long as a handshake. */
export function secureContextOf(tls: ClientTls): SecureContext {
  const { ca, cert, key } = tls;
  const cached = contexts.get(tls);
  if (cached !== undefined && cached.cert === cert) return cached.context;
  const context = createSecureContext({ ca, cert, key, minVersion: "TLSv1.2" });
  contexts.set(tls, { cert, context });
  return context;
}

/** Runs Node's server identity check and also rejects `system:` common names, so that no node poses as an apiserver. */
export function checkServer(host: string, certificate: PeerCertificate): Error | undefined {
  const name = String(certificate.subject?.CN ?? "");
  if (name.startsWith("system:")) return new Error(`the certificate belongs to "${name}", not to an apiserver`);
  return checkServerIdentity(host, certificate);
}
