import { type Pod, SERVICEACCOUNTS, type ServiceAccountTokenProjection, type TokenRequest } from "@trireme/api";
import { type Clock, TriremeError, isFuture } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { TlsFiles } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";

/** Issues service account tokens for pods. */
export interface TokenSource {
  /** Returns a valid token that is not due for renewal. */
  get(pod: Pod, projection: ServiceAccountTokenProjection): Promise<string>;
}

/** A cached token with its issue and expiry times in epoch milliseconds. */
export interface CachedToken {
  readonly token: string;
  readonly issuedMs: number;
  readonly expiresMs: number;
}

/** As in kubelet, a token is renewed after 80 % of its lifetime, and at least daily. */
const RENEW_AFTER_SHARE = 0.8;
const MAX_AGE_MS = 24 * 3600_000;

/** Maximum number of cached tokens. Allows several per pod on a full node. */
const MAX_CACHED = 512;

/** Whether a token must be renewed. Pure. */
export function isDue({ issuedMs, expiresMs }: CachedToken, nowMs: number): boolean {
  return nowMs >= issuedMs + (expiresMs - issuedMs) * RENEW_AFTER_SHARE || nowMs >= issuedMs + MAX_AGE_MS;
}

/** Builds a TokenRequest for a pod-bound token. Pure. */
export function tokenRequestOf(pod: Pod, { audience, expirationSeconds }: ServiceAccountTokenProjection): TokenRequest {
  const { name, uid = "" } = pod.metadata;
  return {
    apiVersion: "authentication.k8s.io/v1",
    kind: "TokenRequest",
    metadata: {} as TokenRequest["metadata"],
    spec: {
      ...(audience === undefined ? {} : { audiences: [audience] }),
      ...(expirationSeconds === undefined ? {} : { expirationSeconds }),
      boundObjectRef: { apiVersion: "v1", kind: "Pod", name, uid },
    },
  };
}

/** Requests tokens from the API and caches them. While the API is unavailable, a token is used until it expires. */
export class ApiTokenSource implements TokenSource {
  private readonly client: ApiClient;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly cache = new Map<string, CachedToken>();

  /** The cache is emptied when the node's `identity` changes, since a rotation may have replaced the key of tokens. */
  constructor(client: ApiClient, clock: Clock, log: Logger, identity?: Pick<TlsFiles, "onChange">) {
    identity?.onChange?.(() => this.cache.clear());
    this.client = client;
    this.clock = clock;
    this.log = log;
  }

  async get(pod: Pod, projection: ServiceAccountTokenProjection): Promise<string> {
    return (await this.issue(pod, projection)).token;
  }

  /** Like {@link get}, with the token's lifetime. */
  async issue(pod: Pod, projection: ServiceAccountTokenProjection): Promise<CachedToken> {
    const { namespace, name, uid } = pod.metadata;
    const key = [uid, projection.audience ?? "", projection.expirationSeconds ?? ""].join("/");
    const cached = this.cache.get(key);
    const now = this.clock.now();
    // The token of a server whose clock is ahead is not valid yet for the other servers.
    const isEarly = isFuture((cached?.expiresMs ?? 0) - Number(projection.expirationSeconds ?? Infinity) * 1000, now);
    if (cached !== undefined && !isDue(cached, now) && !isEarly) return cached;
    try {
      const issued = await this.request(pod, projection);
      this.cache.delete(key);
      this.cache.set(key, issued);
      for (const oldest of this.cache.keys()) {
        if (this.cache.size <= MAX_CACHED) break;
        this.cache.delete(oldest);
      }
      return issued;
    } catch (error) {
      if (cached === undefined || this.clock.now() >= cached.expiresMs) throw error;
      this.log.info("failed to renew token, using the cached one", { pod: `${namespace}/${name}`, err: error });
      return cached;
    }
  }

  private async request(pod: Pod, projection: ServiceAccountTokenProjection): Promise<CachedToken> {
    const account = pod.spec.serviceAccountName ?? "default";
    const accounts = this.client.resource(SERVICEACCOUNTS, pod.metadata.namespace ?? "default");
    const issuedMs = this.clock.now();
    const body = tokenRequestOf(pod, projection);
    const { status } = (await accounts.subresource("POST", account, "token", body)) as TokenRequest;
    const { token, expirationTimestamp } = status ?? {};
    if (token === undefined || expirationTimestamp === undefined) {
      throw new TriremeError("InternalError", `the API returned no token for service account "${account}"`);
    }
    return { token, issuedMs, expiresMs: Date.parse(expirationTimestamp) };
  }
}

/** Whether any of the pod's volumes projects a service account token. */
export function hasTokens(pod: Pod): boolean {
  return (pod.spec.volumes ?? []).some((volume) =>
    (volume.projected?.sources ?? []).some((source) => source.serviceAccountToken !== undefined),
  );
}
