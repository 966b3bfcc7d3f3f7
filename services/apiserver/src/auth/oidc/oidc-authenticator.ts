import { type JwtAuthenticator, mapClaims } from "@trireme/api-machinery";
import { AssertionError, type Clock, TriremeError, errorFrom } from "@trireme/base";
import type { AuthorizationCode, LoginOptions } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { decodeJwt, jwtVerify } from "jose";
import { AUTHENTICATED, type User } from "../../request/user.ts";
import { IssuerKeys } from "./issuer-keys.ts";

/** The algorithms that Kubernetes accepts. All are asymmetric, so a published key cannot sign. */
const ALGORITHMS = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512"];

/** The issuer's clock may be this far ahead. Applies to `nbf` only. */
const CLOCK_SKEW_SECONDS = 60;

/** Authenticates ID tokens of the issuers in the cluster's AuthenticationConfiguration. */
export class OidcAuthenticator {
  private readonly configured: () => readonly JwtAuthenticator[] | undefined;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly keys = new WeakMap<JwtAuthenticator, IssuerKeys>();

  constructor(configured: () => readonly JwtAuthenticator[] | undefined, clock: Clock, log: Logger) {
    this.configured = configured;
    this.clock = clock;
    this.log = log;
  }

  /** Returns the token's user, or the reason why it is invalid. Returns undefined if no issuer is configured. */
  async authenticate(token: string): Promise<User | string | undefined> {
    const authenticators = this.configured() ?? [];
    if (authenticators.length === 0) return undefined;
    try {
      const { iss } = decodeJwt(token);
      const authenticator = authenticators.find(({ issuer }) => issuer.url === iss);
      if (authenticator === undefined) return "the token was not issued by this cluster or a configured issuer";
      return await this.verify(token, authenticator);
    } catch (thrown) {
      if (thrown instanceof AssertionError) throw thrown;
      // jose also reports unusable keys and tokens with TypeErrors.
      return `oidc: ${errorFrom(thrown).message}`;
    }
  }

  hasIssuer(url: string): boolean {
    return this.configured()?.some(({ issuer }) => issuer.url === url) === true;
  }

  /** Returns the issuers at which a browser can log in. The client ID is the first audience. */
  async loginOptions(): Promise<LoginOptions> {
    const issuers = (this.configured() ?? []).map(async (authenticator) => {
      const { url, audiences } = authenticator.issuer;
      const endpoints = await this.keysOf(authenticator).endpoints();
      return endpoints === undefined
        ? []
        : [{ url, clientId: audiences[0]!, authorizationEndpoint: endpoints.authorization }];
    });
    return { issuers: (await Promise.all(issuers)).flat() };
  }

  /** Exchanges an authorization code for a verified ID token, as a public client (RFC 7636). Throws Unauthorized. */
  async exchange(grant: AuthorizationCode, signal: AbortSignal): Promise<{ token: string; user: User }> {
    const refusal = (reason: string, fix?: string): TriremeError =>
      new TriremeError("Unauthorized", `failed to log in at ${grant.issuer}: ${reason}`, { fix });
    const authenticator = this.configured()?.find(({ issuer }) => issuer.url === grant.issuer);
    if (authenticator === undefined) throw refusal("the setting authentication.config has no such issuer");
    const keys = this.keysOf(authenticator);
    const endpoints = await keys.endpoints();
    if (endpoints === undefined) throw refusal("its endpoints are unknown", "see the server's log");
    const form = new URLSearchParams({
      grant_type: "authorization_code",
      client_id: authenticator.issuer.audiences[0]!,
      code: grant.code,
      code_verifier: grant.codeVerifier,
      redirect_uri: grant.redirectUri,
    });
    try {
      const { id_token: token } = (await keys.fetchJson(endpoints.token, form, signal)) as { id_token?: unknown };
      if (typeof token !== "string") throw new Error("it returned no ID token; request the scope openid");
      const user = await this.verify(token, authenticator);
      if (typeof user === "string") throw new Error(user);
      return { token, user };
    } catch (thrown) {
      if (thrown instanceof AssertionError) throw thrown;
      throw refusal(errorFrom(thrown).message);
    }
  }

  private keysOf(authenticator: JwtAuthenticator): IssuerKeys {
    const keys = this.keys.get(authenticator) ?? new IssuerKeys(authenticator.issuer, this.clock, this.log);
    this.keys.set(authenticator, keys);
    return keys;
  }

  private async verify(token: string, authenticator: JwtAuthenticator): Promise<User | string> {
    const { issuer } = authenticator;
    const { payload } = await jwtVerify(token, this.keysOf(authenticator).keyOf, {
      algorithms: ALGORITHMS,
      issuer: issuer.url,
      audience: [...issuer.audiences],
      requiredClaims: ["exp"],
      currentDate: new Date(this.clock.now()),
      clockTolerance: CLOCK_SKEW_SECONDS,
    });
    if (payload.exp! * 1000 <= this.clock.now()) return "oidc: the token has expired";
    const { username, uid, groups, extra } = mapClaims(authenticator, payload);
    return {
      name: username,
      groups: [...groups, AUTHENTICATED],
      ...(uid === "" ? {} : { uid }),
      ...(Object.keys(extra).length === 0 ? {} : { extra }),
    };
  }
}
