import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import type { JwtIssuer } from "@trireme/api-machinery";
import { type Clock, TriremeError, errorFrom, readAtMost } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { type JSONWebKeySet, type JWTVerifyGetKey, createLocalJWKSet, errors } from "jose";

/** Minimum time between fetches, so that tokens with invented key IDs cannot flood the issuer. */
const MIN_REFRESH_MS = 10_000;

/** Age at which keys are fetched again, so that withdrawn ones stop working. */
const MAX_AGE_MS = 5 * 60_000;

const FETCH_TIMEOUT_MS = 10_000;
const MAX_RESPONSE_BYTES = 1024 * 1024;

/** The endpoints of an issuer for the authorization code flow. */
export interface IssuerEndpoints {
  readonly authorization: string;
  readonly token: string;
}

/** The signing keys and endpoints of an OIDC issuer. They are fetched on demand, and stay valid while the issuer is unreachable. */
export class IssuerKeys {
  private readonly issuer: JwtIssuer;
  private readonly clock: Clock;
  private readonly log: Logger;
  private keys: JWTVerifyGetKey | undefined;
  private discovered: IssuerEndpoints | undefined;
  private failure = "";
  private attemptedAt = -Infinity;
  private fetchedAt = -Infinity;
  private fetching: Promise<void> | undefined;

  constructor(issuer: JwtIssuer, clock: Clock, log: Logger) {
    this.issuer = issuer;
    this.clock = clock;
    this.log = log;
  }

  /** Returns the key that a token's header names. Throws if there is none. */
  readonly keyOf: JWTVerifyGetKey = async (header, token) => {
    await this.refreshIfOld();
    try {
      if (this.keys !== undefined) return await this.keys(header, token);
    } catch (thrown) {
      if (!(thrown instanceof errors.JWKSNoMatchingKey)) throw thrown;
    }
    await this.refresh();
    if (this.keys === undefined) throw new TriremeError("Unauthorized", `failed to fetch its keys: ${this.failure}`);
    return this.keys(header, token);
  };

  /** Returns undefined if the issuer has never responded, or has no such endpoints with HTTPS. */
  async endpoints(): Promise<IssuerEndpoints | undefined> {
    await this.refreshIfOld();
    return this.discovered;
  }

  private async refreshIfOld(): Promise<void> {
    if (this.clock.monotonic() - this.fetchedAt <= MAX_AGE_MS) return;
    // While the issuer is unreachable, requests do not wait for each retry.
    const refreshed = this.refresh();
    if (this.failure === "") await refreshed;
  }

  /** Never rejects. */
  private async refresh(): Promise<void> {
    if (this.fetching === undefined && this.clock.monotonic() - this.attemptedAt >= MIN_REFRESH_MS) {
      this.attemptedAt = this.clock.monotonic();
      this.fetching = this.fetch().finally(() => (this.fetching = undefined));
    }
    await this.fetching;
  }

  private async fetch(): Promise<void> {
    const { url, discoveryURL = `${url.replace(/\/$/, "")}/.well-known/openid-configuration` } = this.issuer;
    try {
      const discovery = (await this.fetchJson(discoveryURL)) as Record<string, unknown>;
      if (discovery["issuer"] !== url)
        throw new Error(`${discoveryURL} names the issuer "${String(discovery["issuer"])}"`);
      this.keys = createLocalJWKSet((await this.fetchJson(String(discovery["jwks_uri"]))) as JSONWebKeySet);
      const { authorization_endpoint: authorization, token_endpoint: token } = discovery;
      // The browser navigates to the first, so a `javascript:` URL would run in the page.
      this.discovered = isHttps(authorization) && isHttps(token) ? { authorization, token } : undefined;
      this.fetchedAt = this.clock.monotonic();
      this.failure = "";
    } catch (err) {
      this.failure = errorFrom(err).message;
      this.log.warn("failed to fetch keys of oidc issuer", { issuer: url, err });
    }
  }

  /** Sends a GET, or a POST of `form`. Accepts only HTTPS, and follows no redirects. */
  async fetchJson(url: string, form?: URLSearchParams, cancelled?: AbortSignal): Promise<unknown> {
    const timeout = AbortSignal.timeout(FETCH_TIMEOUT_MS);
    const signal = cancelled === undefined ? timeout : AbortSignal.any([timeout, cancelled]);
    const post = form && { method: "POST", headers: { "content-type": "application/x-www-form-urlencoded" } };
    const request = httpsRequest(url, { ca: this.issuer.certificateAuthority, agent: false, signal, ...post });
    request.end(form?.toString());
    // `once` and the loop below receive the errors. Without a listener, a late one would end the process.
    request.on("error", () => {});
    try {
      const [response] = (await once(request, "response")) as [IncomingMessage];
      if (response.statusCode !== 200) throw new Error(`${url} returned ${response.statusCode}`);
      const tooLarge = (): Error => new Error(`the response of ${url} is too large`);
      return JSON.parse((await readAtMost(response, MAX_RESPONSE_BYTES, tooLarge)).toString());
    } finally {
      request.destroy();
    }
  }
}

function isHttps(url: unknown): url is string {
  return typeof url === "string" && url.startsWith("https://");
}
