/** An authenticated user. For a client certificate, `name` is the common name and `groups` are the organizations. */
export interface User {
  readonly name: string;
  readonly groups: readonly string[];
  /** Distinguishes users with the same name over time. */
  readonly uid?: string;
  /** Other authenticated attributes, such as the pod of a token. */
  readonly extra?: Readonly<Record<string, readonly string[]>>;
}

/** The group of all authenticated users. */
export const AUTHENTICATED = "system:authenticated";

/** Key of {@link User.extra}: the id of the machine that the certificate was issued to. */
export const HOST_ID = "trireme.io/host-id";

/** Key of {@link User.extra}: the authority that signed the certificate, if it is the node authority. */
export const AUTHORITY = "trireme.io/certificate-authority";

/** The user of requests without credentials. */
export const ANONYMOUS: User = { name: "system:anonymous", groups: ["system:unauthenticated"] };

/** The identity of the event relay, whose election runs inside the apiserver. */
export const RELAY: User = { name: "system:trireme-relay", groups: [AUTHENTICATED] };

/** The apiserver's identity for objects that it manages itself, such as the Service `kubernetes`. */
export const APISERVER: User = { name: "system:apiserver", groups: ["system:masters", AUTHENTICATED] };

/** Common name of the front-proxy client certificate. Reserved: users cannot obtain a certificate for it. */
export const PROXY_USER = "system:trireme-aggregator";

/** Returns the node name of an agent's user. */
export function nodeOf(user: User): string | undefined {
  const prefix = "system:node:";
  if (!user.groups.includes("system:nodes") || !user.name.startsWith(prefix)) return undefined;
  return user.name.slice(prefix.length);
}

const ACCOUNT = /^system:serviceaccount:([^:]+):/;

/** Returns the namespace of a ServiceAccount's user name. */
export function accountNamespace(name: string): string | undefined {
  return ACCOUNT.exec(name)?.[1];
}

/**
 * Returns the flow key that per-user limits are tracked by. All ServiceAccounts of a namespace share one, since a user
 * with write access to the namespace can create any number of them.
 */
export function flowOf({ name }: User): string {
  const namespace = accountNamespace(name);
  return namespace === undefined ? name : `system:serviceaccounts:${namespace}`;
}
