import { randomUUID } from "node:crypto";
import { type KubeObject, NODES, PODS, type Resource, SECRETS, SERVICEACCOUNTS, USERS_NAMESPACE } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { ObjectStore } from "../../registry/object-store.ts";
import type { ConsistentReads } from "../../storage/consistent-reads.ts";
import type { User } from "../../request/user.ts";
import type { OidcAuthenticator } from "../oidc/oidc-authenticator.ts";
import {
  type BoundKind,
  type Claims,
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

/** A token remains valid this long after the deletion of its pod, Secret or node has started, as in Kubernetes. */
const DELETION_LEEWAY_MS = 60_000;

/** The result of authenticating a token. `reason` is for logs and TokenReviews; the token's bearer must not see it. */
export type Authentication =
  | { readonly user: User; readonly audiences: readonly string[] }
  | { readonly user: undefined; readonly reason: string };

/** Issues and authenticates ServiceAccount tokens. Other tokens are passed to the OIDC authenticator. */
export class TokenAuthority {
  readonly keys: SigningKeys;
  private readonly objects: ObjectStore;
  private readonly reads: ConsistentReads;
  private readonly clock: Clock;
  private readonly oidc: OidcAuthenticator | undefined;

  constructor(keys: SigningKeys, objects: ObjectStore, reads: ConsistentReads, clock: Clock, oidc?: OidcAuthenticator) {
    this.keys = keys;
    this.objects = objects;
    this.reads = reads;
    this.clock = clock;
    this.oidc = oidc;
  }

  /** Issues a token. The caller must have checked that the subject exists. */
  issue(
    subject: TokenSubject,
    audiences: readonly string[],
    lifeSeconds: number,
  ): { token: string; expiresAtMs: number } {
    const nowMs = this.clock.now();
    const claims = newClaims(subject, { issuer: ISSUER, audiences, lifeSeconds, nowMs, id: randomUUID() });
    return { token: signToken(this.keys.signing, claims), expiresAtMs: claims.exp * 1000 };
  }

  /** Authenticates a token for one of `audiences`. Its ServiceAccount and the object that it is bound to must exist. */
  async authenticate(token: string, audiences: readonly string[] = API_AUDIENCES): Promise<Authentication> {
    const payload = verifiedClaims(this.keys.verifying, token);
    const claims = payload === undefined ? undefined : parseClaims(payload);
    if (claims === undefined) return this.authenticateExternal(token, audiences);
    const problem = claimsProblem(claims, { issuer: ISSUER, audiences, nowMs: this.clock.now() });
    if (problem !== undefined) return { user: undefined, reason: problem };
    const missing = await this.missingReference(claims);
    if (missing !== undefined) return { user: undefined, reason: missing };
    return { user: userOfClaims(claims), audiences: claims.aud.filter((one) => audiences.includes(one)) };
  }

  /** Whether a token that was once valid has expired or lost its ServiceAccount. Reads only the cache. */
  isRevoked(token: string): boolean {
    const claims = parseClaims(verifiedClaims(this.keys.verifying, token) ?? {});
    if (claims === undefined || claims.exp * 1000 <= this.clock.now()) return true;
    const { namespace, serviceaccount } = claims["kubernetes.io"];
    const at = { resource: SERVICEACCOUNTS as Resource, namespace, name: serviceaccount.name };
    return this.objects.cached(at)?.object.metadata.uid !== serviceaccount.uid;
  }

  /** An ID token is valid for the API only, so a TokenReview for another audience rejects it. */
  private async authenticateExternal(token: string, audiences: readonly string[]): Promise<Authentication> {
    const found = audiences.includes(ISSUER) ? await this.oidc?.authenticate(token) : undefined;
    if (typeof found === "object") return { user: found, audiences: API_AUDIENCES };
    return { user: undefined, reason: found ?? "the token was not issued by this cluster" };
  }

  private async missingReference({ "kubernetes.io": subject }: Claims): Promise<string | undefined> {
    const { namespace, serviceaccount, pod, secret, node } = subject;
    if (!(await this.exists(SERVICEACCOUNTS as Resource, namespace, serviceaccount)))
      return "its service account has been deleted";
    if (pod !== undefined && !(await this.exists(PODS as Resource, namespace, pod))) return "its pod has been deleted";
    if (secret !== undefined && !(await this.exists(SECRETS as Resource, namespace, secret)))
      return "its secret has been deleted";
    // The node claim of a pod-bound token is informational and is not checked.
    if (node !== undefined && pod === undefined && !(await this.exists(NODES as Resource, undefined, node))) {
      return "its node has been deleted";
    }
    return undefined;
  }

  private async exists(resource: Resource, namespace: string | undefined, { name, uid }: Reference): Promise<boolean> {
    const at = { resource, namespace, name };
    let found = this.objects.cached(at)?.object;
    if (found?.metadata.uid !== uid || namespace === USERS_NAMESPACE) {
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

/** Maps each supported `boundObjectRef` kind to its claim name and resource. */
export const BOUND_KINDS: ReadonlyMap<string, { readonly kind: BoundKind; readonly resource: Resource }> = new Map([
  ["Pod", { kind: "pod", resource: PODS as Resource }],
  ["Secret", { kind: "secret", resource: SECRETS as Resource }],
  ["Node", { kind: "node", resource: NODES as Resource }],
]);
