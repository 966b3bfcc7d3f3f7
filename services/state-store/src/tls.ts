import { type PeerCertificate, checkServerIdentity } from "node:tls";
import { type ChannelCredentials, credentials } from "@grpc/grpc-js";
import type { TriremeError } from "@trireme/base";
import { LiveIdentity, NATS_ROUTES_GROUP, type TlsFiles } from "@trireme/pki";

export type { TlsFiles } from "@trireme/pki";

export interface StoreTls {
  readonly client: TlsFiles;
  readonly peer: TlsFiles;
}

/** Loads the certificates in `dir` and reloads them when they change. Reload errors are passed to `onError`. */
export function readStoreTls(dir: string, onError: (error: TriremeError) => void): StoreTls {
  return {
    client: new LiveIdentity({ dir, name: "store-server", ca: "store-ca" }, onError),
    peer: new LiveIdentity({ dir, name: "peer", ca: "peer-ca" }, onError),
  };
}

/** Returns credentials that accept only a peer whose certificate is valid for `host`, a name or an address. */
export function channelCredentials(tls: TlsFiles, host: string): ChannelCredentials {
  const verify = { checkServerIdentity: (_: string, certificate: PeerCertificate) => checkPeer(host, certificate) };
  return credentials.createSsl(tls.ca, tls.key, tls.cert, verify);
}

/** A joining member is verified by its address, which the certificate of NATS on its machine has too. */
function checkPeer(host: string, certificate: PeerCertificate): Error | undefined {
  if (certificate.subject.O === NATS_ROUTES_GROUP) return new Error(`${host} has presented a certificate of NATS`);
  return checkServerIdentity(host, certificate);
}
