import { type PeerCertificate, checkServerIdentity } from "node:tls";

/**
 * Common name of every apiserver serving certificate. The join endpoint never issues this CN, so a certificate that
 * carries it and chains to the cluster CA belongs to a server.
 */
export const APISERVER_NAME = "kube-apiserver";

/**
 * Options of a gRPC channel to an IP address. grpc-js would send that address as the TLS server name, which Node refuses
 * (RFC 6066, section 3). The certificate must be valid for `localhost`, as those of apiservers and stores are, unless the
 * channel has a `checkServerIdentity` that ignores its first argument.
 */
export const GRPC_TO_ADDRESS = { "grpc.ssl_target_name_override": "localhost" } as const;

/** Returns an error if a verified certificate does not belong to an apiserver. Does not check SANs. */
export function checkApiserverName({ subject }: Pick<PeerCertificate, "subject">): Error | undefined {
  if (subject?.CN === APISERVER_NAME) return undefined;
  return new Error(`its certificate belongs to "${subject?.CN ?? ""}", not to ${APISERVER_NAME}`);
}

/** `checkServerIdentity` for apiserver connections. Combines {@link checkApiserverName} with Node's host check. */
export function checkApiserver(host: string, certificate: PeerCertificate): Error | undefined {
  return checkApiserverName(certificate) ?? checkServerIdentity(host, certificate);
}

/**
 * `checkServerIdentity` for node agent connections. Also checks the node name, because addresses are self-reported and
 * could point to a different node.
 */
export function checkAgent(node: string, host: string, certificate: PeerCertificate): Error | undefined {
  const name = `system:node:${node}`;
  if (certificate.subject?.CN === name) return checkServerIdentity(host, certificate);
  return new Error(
    `${host} is not the agent of node ${node}: its certificate belongs to "${certificate.subject?.CN ?? ""}"`,
  );
}

/** Base name of the key pair with which a server's NATS connects to the others. */
export const ROUTE_CERTIFICATE = "nats-route";

/** The organization of the certificates for NATS routes. They are of `peer-ca`, but identify no member of the store. */
export const NATS_ROUTES_GROUP = "trireme:nats";
