import type { PeerCertificate, TLSSocket } from "node:tls";
import { TriremeError } from "@trireme/base";
import { NODE_AUTHORITY, isOfNodeAuthority } from "@trireme/pki";
import { ANONYMOUS, AUTHENTICATED, AUTHORITY, HOST_ID, type User } from "../request/user.ts";

/** Per-connection cache. A connection's client certificate never changes, so it is parsed only once. */
const users = new WeakMap<TLSSocket, User>();
const expiries = new WeakMap<TLSSocket, number>();

/** Returns when the connection's client certificate expires, in milliseconds since the epoch. */
export function expiryOf(socket: TLSSocket): number | undefined {
  return expiries.get(socket);
}

/**
 * Returns the user of a TLS connection. Throws Unauthorized for an invalid certificate instead of ignoring it, so that
 * a misconfigured kubeconfig produces a clear error.
 */
export function userOfConnection(socket: TLSSocket): User {
  const cached = users.get(socket);
  if (cached !== undefined) return cached;
  const certificate = socket.getPeerCertificate();
  if (Object.keys(certificate ?? {}).length === 0) {
    users.set(socket, ANONYMOUS);
    return ANONYMOUS;
  }
  if (!socket.authorized) {
    const problem = String(socket.authorizationError ?? "unknown reason");
    throw new TriremeError(
      "Unauthorized",
      `Unauthorized: invalid client certificate (${problem}); use one that is signed by this cluster's CA`,
    );
  }
  const user = userOfCertificate(certificate);
  users.set(socket, user);
  expiries.set(socket, Date.parse(certificate.valid_to));
  return user;
}

/** Users and groups for which the node CA may issue certificates. */
const NODE_USERS: readonly { readonly name: RegExp; readonly group: string }[] = [
  { name: /^system:node:./, group: "system:nodes" },
  { name: /^system:dns:./, group: "system:dns" },
];

/** Returns the user that a verified certificate identifies. Throws Unauthorized. */
export function userOfCertificate(
  certificate: Pick<PeerCertificate, "subject"> & Partial<Pick<PeerCertificate, "issuer">>,
): User {
  // Repeated attributes are arrays, which the type declaration omits.
  const { CN, O, OU } = certificate.subject as Record<"CN" | "O" | "OU", string | string[] | undefined>;
  const name = Array.isArray(CN) ? CN[0] : CN;
  if (name === undefined || name === "") {
    throw new TriremeError("Unauthorized", "Unauthorized: the client certificate has no common name (CN)");
  }
  const groups = O === undefined ? [] : Array.isArray(O) ? O : [O];
  const hostId = Array.isArray(OU) ? OU[0] : OU;
  const node = NODE_USERS.find((one) => one.name.test(name));
  if (isOfNodeAuthority(certificate) && (node === undefined || groups.some((group) => group !== node.group))) {
    throw new TriremeError(
      "Unauthorized",
      `Unauthorized: a client certificate issued by the node CA must identify a node, got "${name}"`,
    );
  }
  const extra = {
    ...(hostId === undefined ? {} : { [HOST_ID]: [hostId] }),
    ...(isOfNodeAuthority(certificate) ? { [AUTHORITY]: [NODE_AUTHORITY] } : {}),
  };
  return { name, groups: [...groups, AUTHENTICATED], ...(Object.keys(extra).length === 0 ? {} : { extra }) };
}
