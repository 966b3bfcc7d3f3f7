import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import type { JwtIssuer } from "@trireme/api";
import { type Clock, TriremeError, errorFrom } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { type JSONWebKeySet, type JWTVerifyGetKey, createLocalJWKSet, errors } from "jose";

/** Minimum time between fetches, so that tokens with invented key IDs cannot flood the issuer. */
const MIN_REFRESH_MS = 10_000;

/** Age at which keys are fetched again, so that withdrawn ones stop working. */
const MAX_AGE_MS = 5 * 60_000;

const FETCH_TIMEOUT_MS = 10_000;
const MAX_RESPONSE_BYTES = 1024 * 1024;

/** The signing keys of an OIDC issuer. They are fetched on demand, and stay valid while the issuer is unreachable. */
export class IssuerKeys {
  private readonly issuer: JwtIssuer;
  private readonly clock: Clock;
  private readonly log: Logger;
  private keys: JWTVerifyGetKey | undefined;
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
    if (this.clock.monotonic() - this.fetchedAt > MAX_AGE_MS) {
      // While the issuer is unreachable, requests do not wait for each retry.
      const refreshed = this.refresh();
      if (this.failure === "") await refreshed;
    }
    try {
      if (this.keys !== undefined) return await this.keys(header, token);
    } catch (thrown) {
      if (!(thrown instanceof errors.JWKSNoMatchingKey)) throw thrown;
    }
    await this.refresh();
    if (this.keys === undefined) throw new TriremeError("Unauthorized", `failed to fetch its keys: ${this.failure}`);
    return this.keys(header, token);
  };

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
      const discovery = (await this.getJson(discoveryURL)) as { issuer?: string; jwks_uri: string };
      if (discovery.issuer !== url) throw new Error(`${discoveryURL} names the issuer "${discovery.issuer}"`);
      this.keys = createLocalJWKSet((await this.getJson(discovery.jwks_uri)) as JSONWebKeySet);
      this.fetchedAt = this.clock.monotonic();
      this.failure = "";
    } catch (err) {
      this.failure = errorFrom(err).message;
      this.log.warn("failed to fetch keys of oidc issuer", { issuer: url, err });
    }
  }

  /** Accepts only HTTPS, and follows no redirects. */
  private async getJson(url: string): Promise<unknown> {
    const signal = AbortSignal.timeout(FETCH_TIMEOUT_MS);
    const request = get(url, { ca: this.issuer.certificateAuthority, agent: false, signal });
    // `once` and the loop below receive the errors. Without a listener, a late one would end the process.
    request.on("error", () => {});
    try {
      const [response] = (await once(request, "response")) as [IncomingMessage];
      if (response.statusCode !== 200) throw new Error(`${url} returned ${response.statusCode}`);
      const chunks: Buffer[] = [];
      let bytes = 0;
      for await (const chunk of response as AsyncIterable<Buffer>) {
        bytes += chunk.length;
        if (bytes > MAX_RESPONSE_BYTES) throw new Error(`the response of ${url} is too large`);
        chunks.push(chunk);
      }
      return JSON.parse(Buffer.concat(chunks).toString());
    } finally {
      request.destroy();
    }
  }
}
