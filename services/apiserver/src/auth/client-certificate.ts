import { X509Certificate, hash } from "node:crypto";
import type { PeerCertificate, TLSSocket } from "node:tls";
import { TriremeError } from "@trireme/base";
import { ROOT_GROUP } from "@trireme/contracts";
import { BACKDATE_MS, NODE_AUTHORITY, isOfNodeAuthority, tlsPeerOf } from "@trireme/pki";
import { AUTHENTICATED, AUTHORITY, HOST_ID, type User, isComponent } from "../request/user.ts";
import { MASTERS } from "./authorizer.ts";
import type { Credential } from "./tokens/claims.ts";

/** The listeners share one object among connections with the same certificate. Revocation is checked per request. */
const described = new WeakMap<PeerCertificate, Credential>();

/** For signed CSRs. As in Kubernetes, whose clients expect no more than this beyond the requested lifetime. */
export const REQUEST_BACKDATE_MS = 5 * 60_000;

/**
 * Returns the client certificate of a TLS connection, if it has one. Throws Unauthorized for an invalid certificate
 * instead of ignoring it, so that a misconfigured kubeconfig produces a clear error.
 */
export function certificateOf(socket: TLSSocket): Credential | undefined {
  const { certificate, problem } = tlsPeerOf(socket);
  if (problem !== undefined) {
    throw new TriremeError("Unauthorized", `Unauthorized: invalid client certificate (${problem})`, {
      fix: "use one that is signed by this cluster's CA",
    });
  }
  if (certificate === undefined) return undefined;
  if (!described.has(certificate)) described.set(certificate, credentialOfCertificate(certificate));
  return described.get(certificate);
}

/** Describes a verified certificate. Throws Unauthorized. */
export function credentialOfCertificate(certificate: PeerCertificate): Credential {
  const user = userOfCertificate(certificate);
  const expiresAt = Date.parse(certificate.valid_to);
  if (isComponent(user) || user.groups.includes(ROOT_GROUP)) return { user, expiresAt };
  const publicKey = new X509Certificate(certificate.raw).publicKey.export({ type: "spki", format: "der" });
  // `tri` issues the certificates of administrators, and the signer of CSRs all others.
  const issuedAt =
    Date.parse(certificate.valid_from) + (user.groups.includes(MASTERS) ? BACKDATE_MS : REQUEST_BACKDATE_MS);
  return { user, expiresAt, issuedAt, key: hash("sha256", publicKey).slice(0, 20) };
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
