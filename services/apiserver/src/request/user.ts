import type { Ipv4Cidr } from "@trireme/api";
import { USERS_NAMESPACE } from "@trireme/contracts";
import type { Flow, PriorityLevel } from "@trireme/overload";

/** An authenticated user. For a client certificate, `name` is the common name and `groups` are the organizations. */
export interface User {
  readonly name: string;
  readonly groups: readonly string[];
  /** Distinguishes users with the same name over time. */
  readonly uid?: string;
  /** Additional attributes from authentication, such as the pod that a token is bound to. */
  readonly extra?: Readonly<Record<string, readonly string[]>>;
  /** Set for a ServiceAccount of a copy: the project in whose shares its requests count. */
  readonly project?: string;
  /** Set for the token of a pod that is a member of a database with standbys. */
  readonly member?: MemberIdentity;
}

export interface MemberIdentity {
  readonly namespace: string;
  readonly workload: string;
  readonly pod: string;
  readonly podUid: string;
  /** Patroni's scope in the pod's generation, and the name of its lock. */
  readonly scope: string;
  /** The addresses and the pod range of its node, from which alone its token is accepted. */
  readonly sources: readonly Ipv4Cidr[];
}

/** A credential that has requested a token, as far as revocations refer to it. See `Credential` for the fields. */
export interface Requester {
  readonly name: string;
  readonly issuedAt?: number | undefined;
  readonly key?: string | undefined;
  readonly session?: string | undefined;
  /** The ServiceAccount of a project's user. Its deletion is the user's revocation. */
  readonly account?: { readonly name: string; readonly uid: string } | undefined;
}

/** The group of all authenticated users. */
export const AUTHENTICATED = "system:authenticated";

/** {@link User.extra} key for the ID of the machine that the certificate was issued to. */
export const HOST_ID = "trireme.io/host-id";

/** {@link User.extra} key for the certificate's issuer. Set only if the issuer is the node CA. */
export const AUTHORITY = "trireme.io/certificate-authority";

/** The identity assigned to requests without credentials. */
export const ANONYMOUS: User = { name: "system:anonymous", groups: ["system:unauthenticated"] };

/** The identity of the event relay, whose election runs inside the apiserver. */
export const RELAY: User = { name: "system:trireme-relay", groups: [AUTHENTICATED] };

/** The apiserver's identity for objects that it manages itself, such as the Service `kubernetes`. */
export const APISERVER: User = { name: "system:apiserver", groups: ["system:masters", AUTHENTICATED] };

/** Common name of the front-proxy client certificate. Reserved: users cannot obtain a certificate for it. */
export const PROXY_USER = "system:trireme-aggregator";

/** Returns the node name if the user is a node agent, otherwise undefined. */
export function nodeNameOfUser(user: User): string | undefined {
  const prefix = "system:node:";
  if (!user.groups.includes("system:nodes") || !user.name.startsWith(prefix)) return undefined;
  return user.name.slice(prefix.length);
}

const ACCOUNT = /^system:serviceaccount:([^:]+):/;

/** Extracts the namespace from a ServiceAccount username. */
export function accountNamespace(name: string): string | undefined {
  return ACCOUNT.exec(name)?.[1];
}

/** Whether an authenticated user is one of Trireme's components. Their names are reserved. */
export function isComponent({ name }: User): boolean {
  return name.startsWith("system:") && !ACCOUNT.test(name);
}

/**
 * Classifies a user for the limits per user. All ServiceAccounts of a namespace and its copies share one key, since a
 * user with write access can create any number of them. Users of projects have one each.
 */
export function flowOf(user: User): Flow {
  const { name } = user;
  const namespace = user.project ?? accountNamespace(name);
  const key = namespace === undefined || namespace === USERS_NAMESPACE ? name : `system:serviceaccounts:${namespace}`;
  return { key, level: levelOf(user), user: name, isAnonymous: user === ANONYMOUS };
}

function levelOf({ name, groups }: User): PriorityLevel {
  if (groups.includes("system:masters") || groups.includes("system:apiservers")) return "system";
  if (groups.includes("system:nodes") || groups.includes("system:dns")) return "nodes";
  if (accountNamespace(name) === "kube-system" || COMPONENTS.has(name)) return "controllers";
  return "others";
}

const COMPONENTS: ReadonlySet<string> = new Set([
  "system:kube-controller-manager",
  "system:kube-scheduler",
  "system:trireme-balancer",
]);
