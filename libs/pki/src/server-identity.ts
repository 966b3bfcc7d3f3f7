import { type PeerCertificate, checkServerIdentity } from "node:tls";

/**
 * Common name of all serving certificates of apiservers. The join endpoint never issues this CN, so a certificate that
 * carries it and chains to the cluster CA belongs to a server.
 */
export const APISERVER_NAME = "kube-apiserver";

/** Returns an error if a verified certificate does not belong to an apiserver. Ignores its addresses. */
export function checkApiserverName({ subject }: Pick<PeerCertificate, "subject">): Error | undefined {
  if (subject?.CN === APISERVER_NAME) return undefined;
  return new Error(`its certificate belongs to "${subject?.CN ?? ""}", not to ${APISERVER_NAME}`);
}

/**
 * `checkServerIdentity` for connections to apiservers: Node's check of the host name or address, and
 * {@link checkApiserverName}.
 */
export function checkApiserver(host: string, certificate: PeerCertificate): Error | undefined {
  return checkApiserverName(certificate) ?? checkServerIdentity(host, certificate);
}

/**
 * `checkServerIdentity` for connections to the agent of a node. Nodes report their own addresses, so another node could
 * otherwise receive the connection.
 */
export function checkAgent(node: string, host: string, certificate: PeerCertificate): Error | undefined {
  const name = `system:node:${node}`;
  if (certificate.subject?.CN === name) return checkServerIdentity(host, certificate);
  return new Error(
    `${host} is not the agent of node ${node}: its certificate belongs to "${certificate.subject?.CN ?? ""}"`,
  );
}
