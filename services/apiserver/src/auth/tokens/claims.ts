/** Claims of ServiceAccount tokens (Kubernetes' `pkg/serviceaccount/claims.go`). */
import { USERS_NAMESPACE } from "@trireme/contracts";
import { serviceAccountGroups } from "../impersonation.ts";
import { serviceAccountUser } from "../rbac/policies.ts";
import type { Requester, User } from "../../request/user.ts";

export interface Reference {
  readonly name: string;
  readonly uid: string;
}

/** Kinds of objects that a token can be bound to. */
export type BoundKind = "pod" | "secret" | "node";

/**
 * The ServiceAccount of a token, and the object that it is bound to. In a pod-bound token, the node is informational
 * only.
 */
export interface TokenSubject extends Partial<Readonly<Record<BoundKind, Reference>>> {
  readonly namespace: string;
  readonly serviceaccount: Reference;
}

/**
 * A certificate, token or session, with everything that its validity depends on. A session inherits the fields of the
 * credential that has requested it, and so ends with it. Times are milliseconds since the epoch.
 */
export interface Credential {
  readonly user: User;
  readonly expiresAt: number;
  /** Unset if it cannot be revoked itself: for components, root on a server, and tokens of ServiceAccounts. */
  readonly issuedAt?: number | undefined;
  /** The objects that must exist, if the credential is that of a ServiceAccount. */
  readonly subject?: TokenSubject | undefined;
  /** The ID of a certificate's public key. */
  readonly key?: string | undefined;
  /** The URL of the OIDC issuer, which must be configured. */
  readonly issuer?: string | undefined;
  /** The ID of the session, which must have a record. */
  readonly session?: string | undefined;
  /** The credentials that have requested the token, directly or through other tokens. None may be revoked. */
  readonly requesters?: readonly Requester[] | undefined;
}

/** Returns the requesters of a token that a credential requests: its own, and itself if it can be revoked. */
export function requestersFor(credential: Credential): readonly Requester[] {
  const { user, issuedAt, key, session, subject, requesters = [] } = credential;
  const account = subject?.namespace === USERS_NAMESPACE ? subject.serviceaccount : undefined;
  if (issuedAt === undefined && account === undefined) return requesters;
  return [...requesters, { name: user.name, issuedAt, key, session, account }];
}

/** {@link User.extra} key for the ID of a token. */
export const CREDENTIAL_ID = "authentication.kubernetes.io/credential-id";

/** ServiceAccount token claims. Times are in seconds since the epoch. */
export interface Claims {
  readonly aud: readonly string[];
  readonly exp: number;
  readonly iat: number;
  readonly iss: string;
  readonly jti: string;
  readonly "kubernetes.io": TokenSubject;
  readonly nbf: number;
  readonly sub: string;
}

export function newClaims(
  subject: TokenSubject,
  of: {
    readonly issuer: string;
    readonly audiences: readonly string[];
    readonly lifeSeconds: number;
    readonly nowMs: number;
    readonly id: string;
  },
): Claims {
  const now = Math.floor(of.nowMs / 1000);
  return {
    aud: of.audiences,
    exp: now + of.lifeSeconds,
    iat: now,
    iss: of.issuer,
    jti: of.id,
    "kubernetes.io": subject,
    nbf: now,
    sub: serviceAccountUser(subject.namespace, subject.serviceaccount.name),
  };
}

/** Parses the claims of a verified token. Returns undefined if they are malformed. */
export function parseClaims(value: Readonly<Record<string, unknown>>): Claims | undefined {
  const { aud, exp, iat, iss, jti, nbf, sub } = value;
  const subject = parseSubject(value["kubernetes.io"]);
  const audiences = typeof aud === "string" ? [aud] : aud;
  if (!Array.isArray(audiences) || !audiences.every((one) => typeof one === "string")) return undefined;
  if (typeof exp !== "number" || typeof iat !== "number" || typeof nbf !== "number") return undefined;
  if (typeof iss !== "string" || typeof sub !== "string" || subject === undefined) return undefined;
  if (sub !== serviceAccountUser(subject.namespace, subject.serviceaccount.name)) return undefined;
  return { aud: audiences, exp, iat, iss, jti: typeof jti === "string" ? jti : "", "kubernetes.io": subject, nbf, sub };
}

function parseSubject(value: unknown): TokenSubject | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  const given = value as Readonly<Record<string, unknown>>;
  const { namespace } = given;
  const serviceaccount = parseReference(given["serviceaccount"]);
  if (typeof namespace !== "string" || serviceaccount === undefined) return undefined;
  const bound: Partial<Record<BoundKind, Reference>> = {};
  for (const kind of ["pod", "secret", "node"] as const) {
    if (given[kind] === undefined) continue;
    const reference = parseReference(given[kind]);
    // An invalid reference must not turn a bound token into an unbound one.
    if (reference === undefined) return undefined;
    bound[kind] = reference;
  }
  return { namespace, serviceaccount, ...bound };
}

function parseReference(value: unknown): Reference | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  const { name, uid } = value as { name?: unknown; uid?: unknown };
  return typeof name === "string" && typeof uid === "string" && uid !== "" ? { name, uid } : undefined;
}

/** Tolerated clock skew between servers. */
const SKEW_SECONDS = 10;

/** Returns why the claims are invalid, or undefined. */
export function claimsProblem(
  claims: Claims,
  of: { readonly issuer: string; readonly audiences: readonly string[]; readonly nowMs: number },
): string | undefined {
  const now = of.nowMs / 1000;
  if (claims.iss !== of.issuer) return "the token has an unexpected issuer";
  if (claims.exp <= now) return "the token has expired";
  if (claims.nbf > now + SKEW_SECONDS) return "the token is not valid yet";
  if (!claims.aud.some((one) => of.audiences.includes(one))) return "the token has an unexpected audience";
  return undefined;
}

export function userOfClaims({ sub, jti, "kubernetes.io": subject }: Claims): User {
  const extra: Record<string, string[]> = {};
  if (jti !== "") extra[CREDENTIAL_ID] = [`JTI=${jti}`];
  for (const kind of ["pod", "node"] as const) {
    const reference = subject[kind];
    if (reference === undefined) continue;
    extra[`authentication.kubernetes.io/${kind}-name`] = [reference.name];
    extra[`authentication.kubernetes.io/${kind}-uid`] = [reference.uid];
  }
  const groups = [...serviceAccountGroups(subject.namespace), "system:authenticated"];
  return { name: sub, groups, uid: subject.serviceaccount.uid, extra };
}
