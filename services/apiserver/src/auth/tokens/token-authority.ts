import { randomBytes, randomUUID } from "node:crypto";
import {
  type KubeObject,
  NAMESPACES,
  NODES,
  type Node,
  PODS,
  type Resource,
  SECRETS,
  SERVICEACCOUNTS,
} from "@trireme/api";
import type { Clock } from "@trireme/base";
import { REQUESTERS, USERS_NAMESPACE, copyMarkOf } from "@trireme/contracts";
import { decodeJwt } from "jose";
import type { ObjectStore } from "../../registry/object-store.ts";
import type { ConsistentReads } from "../../storage/consistent-reads.ts";
import type { Requester, User } from "../../request/user.ts";
import type { CredentialRecords } from "../credential-records.ts";
import { withMember } from "../members.ts";
import type { OidcAuthenticator } from "../oidc/oidc-authenticator.ts";
import {
  type BoundKind,
  CREDENTIAL_ID,
  type Credential,
  type Reference,
  type TokenSubject,
  claimsProblem,
  newClaims,
  parseClaims,
  userOfClaims,
} from "./claims.ts";
import { signToken, verifiedClaims } from "./jwt.ts";
import type { SigningKeys } from "./signing-keys.ts";

/** The token issuer: the apiserver's in-cluster URL, where the OIDC discovery documents are served. */
export const ISSUER = "https://kubernetes.default.svc.cluster.local";

/** The default audience of tokens, and the one that the API accepts. */
export const API_AUDIENCES: readonly string[] = [ISSUER];

/** The issuer of session tokens. It differs from {@link ISSUER}, whose tokens other systems may trust. */
const SESSION_ISSUER = "trireme.dev/sessions";

/** A token remains valid this long after the deletion of its pod, Secret or node has started, as in Kubernetes. */
const DELETION_LEEWAY_MS = 60_000;

/** The result of authenticating a token. `reason` is for logs and TokenReviews; the token's bearer must not see it. */
export type Authentication =
  | { readonly user: User; readonly audiences: readonly string[] }
  | { readonly user: undefined; readonly reason: string };

/** Issues and authenticates ServiceAccount and session tokens. Other tokens are passed to the OIDC authenticator. */
export class TokenAuthority {
  readonly keys: SigningKeys;
  private readonly objects: ObjectStore;
  private readonly reads: ConsistentReads;
  private readonly records: CredentialRecords;
  private readonly clock: Clock;
  private readonly oidc: OidcAuthenticator | undefined;

  constructor(
    keys: SigningKeys,
    objects: ObjectStore,
    reads: ConsistentReads,
    records: CredentialRecords,
    clock: Clock,
    oidc?: OidcAuthenticator,
  ) {
    this.keys = keys;
    this.objects = objects;
    this.reads = reads;
    this.records = records;
    this.clock = clock;
    this.oidc = oidc;
  }

  /** Issues a token. The caller must have checked that the subject exists. */
  issue(
    subject: TokenSubject,
    audiences: readonly string[],
    lifeSeconds: number,
    requesters: readonly Requester[] = [],
  ): { token: string; expiresAtMs: number } {
    const nowMs = this.clock.now();
    const claims = newClaims(subject, { issuer: ISSUER, audiences, lifeSeconds, nowMs, id: randomUUID() });
    const payload = requesters.length === 0 ? claims : { ...claims, [REQUESTERS]: requesters };
    return { token: signToken(this.keys.signing, payload), expiresAtMs: claims.exp * 1000 };
  }

  /**
   * Issues the token of a browser's session. It is valid for the API only. A session that has requested the token
   * shares its ID with it, so that one revocation ends both.
   */
  async issueSession(grant: Credential): Promise<string> {
    const { subject, issuedAt, key, issuer, requesters, session = randomBytes(8).toString("hex") } = grant;
    if (grant.session === undefined) await this.records.add({ ...grant, session });
    const user = { ...grant.user, extra: { ...grant.user.extra, [CREDENTIAL_ID]: [`JTI=${session}`] } };
    const exp = Math.floor(grant.expiresAt / 1000);
    const origin = { issuedAt, key, issuer, session, requesters };
    return signToken(this.keys.signing, { iss: SESSION_ISSUER, exp, user, "kubernetes.io": subject, origin });
  }

  /**
   * Authenticates a token for one of `audiences`. Its ServiceAccount and the object that it is bound to must exist. With
   * `allowsStale`, it suffices that they are in the cache.
   */
  async authenticate(token: string, audiences = API_AUDIENCES, allowsStale = false): Promise<Authentication> {
    const payload = verifiedClaims(this.keys.verifying, token);
    const session = sessionOf(payload);
    if (session !== undefined) {
      const reason = audiences.includes(ISSUER)
        ? await this.problemOf(session, allowsStale)
        : "the token has an unexpected audience";
      return reason === undefined ? { user: session.user, audiences: API_AUDIENCES } : { user: undefined, reason };
    }
    const claims = payload === undefined ? undefined : parseClaims(payload);
    if (claims === undefined) return this.authenticateExternal(token, audiences, allowsStale);
    const problem = claimsProblem(claims, { issuer: ISSUER, audiences, nowMs: this.clock.now() });
    if (problem !== undefined) return { user: undefined, reason: problem };
    const ended =
      (await this.missingReference(claims["kubernetes.io"], allowsStale)) ??
      (await this.revokedRequester(requestersIn(payload), allowsStale));
    if (ended !== undefined) return { user: undefined, reason: ended };
    const { namespace, pod } = claims["kubernetes.io"];
    const at = { resource: NAMESPACES as Resource, namespace: undefined, name: namespace };
    const project = copyMarkOf(this.objects.cached(at)?.object)?.source;
    const bound = pod && this.objects.cached({ resource: PODS as Resource, namespace, name: pod.name })?.object;
    const findNode = (name: string) =>
      this.objects.cached({ resource: NODES as Resource, namespace: undefined, name })?.object as Node | undefined;
    return {
      user: {
        ...withMember(userOfClaims(claims), bound?.metadata.uid === pod?.uid ? bound : undefined, findNode),
        ...(project && { project }),
      },
      audiences: claims.aud.filter((one) => audiences.includes(one)),
    };
  }

  /** Describes a token that {@link authenticate} has accepted for `user`. */
  credentialOf(token: string, user: User): Credential {
    return ownCredentialOf(verifiedClaims(this.keys.verifying, token), user) ?? externalCredentialOf(token, user);
  }

  /** Returns why a credential that was once valid no longer is, or undefined. */
  async problemOf(credential: Credential, allowsStale = false): Promise<string | undefined> {
    const { expiresAt, subject, issuer } = credential;
    if (expiresAt <= this.clock.now()) return "the credential has expired";
    if (issuer !== undefined && this.oidc?.hasIssuer(issuer) !== true) return "its issuer has been removed";
    if (await this.records.isRevoked(credential, allowsStale)) return "the credential has been revoked";
    const revoked = await this.revokedRequester(credential.requesters, allowsStale);
    return revoked ?? (subject && this.missingReference(subject, allowsStale));
  }

  /** Like {@link problemOf}, for a certificate or ID token that is being used. Records it if it is valid. */
  async admit(credential: Credential, allowsStale: boolean): Promise<string | undefined> {
    const problem = await this.problemOf(credential, allowsStale);
    if (problem === undefined) this.records.observe(credential);
    return problem;
  }

  /** Returns the ServiceAccounts of the users whose token has ended with a requester. */
  async revokedAccounts(): Promise<string[]> {
    const names: string[] = [];
    for (const { metadata } of [...this.objects.cachedIn(SERVICEACCOUNTS as Resource, USERS_NAMESPACE)]) {
      try {
        const requesters = JSON.parse(metadata.annotations?.[REQUESTERS] ?? "[]") as Requester[];
        if ((await this.revokedRequester(requesters, true)) !== undefined) names.push(metadata.name);
      } catch {
        // A malformed annotation must not hide the other credentials.
      }
    }
    return names;
  }

  /** An ID token is valid for the API only, so a TokenReview for another audience rejects it. */
  private async authenticateExternal(
    token: string,
    audiences: readonly string[],
    allowsStale: boolean,
  ): Promise<Authentication> {
    const found = audiences.includes(ISSUER) ? await this.oidc?.authenticate(token) : undefined;
    if (typeof found !== "object")
      return { user: undefined, reason: found ?? "the token was not issued by this cluster" };
    const reason = await this.admit(externalCredentialOf(token, found), allowsStale);
    return reason === undefined ? { user: found, audiences: API_AUDIENCES } : { user: undefined, reason };
  }

  private async revokedRequester(all: Credential["requesters"], allowsStale: boolean): Promise<string | undefined> {
    for (const requester of all ?? []) {
      const { name, account } = requester;
      if (await this.records.hasRevocation(requester, allowsStale)) return `its requester "${name}" has been revoked`;
      if (account && !(await this.exists(SERVICEACCOUNTS as Resource, USERS_NAMESPACE, account, allowsStale)))
        return `its requester "${name}" has been removed`;
    }
    return undefined;
  }

  private async missingReference(subject: TokenSubject, allowsStale: boolean): Promise<string | undefined> {
    const { namespace, serviceaccount, pod, secret, node } = subject;
    if (!(await this.exists(SERVICEACCOUNTS as Resource, namespace, serviceaccount, allowsStale)))
      return "its service account has been deleted";
    if (pod !== undefined && !(await this.exists(PODS as Resource, namespace, pod, allowsStale)))
      return "its pod has been deleted";
    if (secret !== undefined && !(await this.exists(SECRETS as Resource, namespace, secret, allowsStale)))
      return "its secret has been deleted";
    // The node claim of a pod-bound token is informational and is not checked.
    if (
      node !== undefined &&
      pod === undefined &&
      !(await this.exists(NODES as Resource, undefined, node, allowsStale))
    ) {
      return "its node has been deleted";
    }
    return undefined;
  }

  private async exists(
    resource: Resource,
    namespace: string | undefined,
    { name, uid }: Reference,
    allowsStale: boolean,
  ): Promise<boolean> {
    const at = { resource, namespace, name };
    let found = this.objects.cached(at)?.object;
    if (found?.metadata.uid !== uid || (namespace === USERS_NAMESPACE && !allowsStale)) {
      // The cache may lack an object that another server has just created, or hold a user that it has just removed.
      found = ((await this.reads.fresh()) ? this.objects.cached(at) : await this.objects.fresh(at))?.object;
    }
    return found !== undefined && found.metadata.uid === uid && !this.isDeleted(found);
  }

  private isDeleted({ metadata }: KubeObject): boolean {
    const { deletionTimestamp } = metadata;
    return deletionTimestamp !== undefined && Date.parse(deletionTimestamp) + DELETION_LEEWAY_MS < this.clock.now();
  }
}

type Payload = Readonly<Record<string, unknown>> | undefined;

/** Reads the verified claims of a session token. Only `issueSession` signs claims with this issuer. */
function sessionOf(payload: Payload): Credential | undefined {
  if (payload?.["iss"] !== SESSION_ISSUER) return undefined;
  const claims = payload as { exp: number; user: User; "kubernetes.io"?: TokenSubject; origin: Credential };
  return { ...claims.origin, user: claims.user, expiresAt: claims.exp * 1000, subject: claims["kubernetes.io"] };
}

function ownCredentialOf(payload: Payload, user: User): Credential | undefined {
  const claims = parseClaims(payload ?? {});
  if (claims === undefined) return sessionOf(payload);
  return { user, expiresAt: claims.exp * 1000, subject: claims["kubernetes.io"], requesters: requestersIn(payload) };
}

function requestersIn(payload: Payload): Credential["requesters"] {
  return payload?.[REQUESTERS] as Credential["requesters"];
}

function externalCredentialOf(token: string, user: User): Credential {
  const { exp, iat = 0, iss } = decodeJwt(token);
  return { user, expiresAt: exp! * 1000, issuedAt: iat * 1000, issuer: iss };
}

/** Maps each supported `boundObjectRef` kind to its claim name and resource. */
export const BOUND_KINDS: ReadonlyMap<string, { readonly kind: BoundKind; readonly resource: Resource }> = new Map([
  ["Pod", { kind: "pod", resource: PODS as Resource }],
  ["Secret", { kind: "secret", resource: SECRETS as Resource }],
  ["Node", { kind: "node", resource: NODES as Resource }],
]);
