import { type Clock, TriremeError } from "@trireme/base";
import {
  LOGIN_CODES_PATH,
  LOGIN_OPTIONS_PATH,
  LOGOUT_PATH,
  type LoginCode,
  SESSIONS_PATH,
  type Session,
} from "@trireme/contracts";
import { FairSet } from "@trireme/overload";
import type { CredentialRecords } from "../auth/credential-records.ts";
import type { OidcAuthenticator } from "../auth/oidc/oidc-authenticator.ts";
import type { TokenAuthority } from "../auth/tokens/token-authority.ts";
import { parseBody } from "../http/body.ts";
import { type Exchange, headerOf, sendJson } from "../http/exchange.ts";
import { type Route, anyUser, get, post } from "../http/routes.ts";
import { isTrue } from "../request/query.ts";
import { type User, accountNamespace } from "../request/user.ts";
import type { LoginCodes } from "./login-codes.ts";
import type { SharedCertificate } from "./shared-certificate.ts";

const SESSION_LIFE_MS = 12 * 60 * 60_000;

/** Maximum concurrent requests to issuers. At the limit, the oldest one of the busiest client address is aborted. */
const MAX_EXCHANGES = 16;

/** Longer than the discovery of an issuer may take. */
const OPTIONS_TIMEOUT_MS = 30_000;

const NO_STORE = { "cache-control": "no-store" };

/** The groups of machines. Their certificates are revoked by other means than a session. */
const MACHINE_GROUPS: ReadonlySet<string> = new Set(["system:apiservers", "system:nodes", "system:dns"]);

interface LoginParts {
  readonly codes: LoginCodes;
  readonly credentials: CredentialRecords;
  readonly tokens: TokenAuthority;
  readonly oidc: OidcAuthenticator;
  readonly fingerprints: () => Promise<LoginCode["fingerprints"]>;
  readonly host: () => LoginCode["host"];
  readonly certificate: SharedCertificate;
  readonly clock: Clock;
}

type Fields = Readonly<Record<string, unknown>>;

/** The routes by which a browser obtains a bearer token. */
export function loginRoutes(parts: LoginParts): Route[] {
  const { codes, credentials, tokens, oidc, fingerprints, host, certificate, clock } = parts;
  const exchanges = new FairSet<AbortController>({ members: MAX_EXCHANGES });

  const createCode = async ({ credential, query, response, signal }: Exchange): Promise<void> => {
    const { expiresAt, issuedAt = clock.now(), ...origin } = credential();
    // A session that requests a code passes on its own expiry, so it cannot extend itself.
    const grant = { ...origin, issuedAt, expiresAt: Math.min(expiresAt, clock.now() + SESSION_LIFE_MS) };
    const code = await codes.create(grant, signal);
    const loopback = isTrue(query, "loopback") ? await certificate.ensure() : undefined;
    const body: LoginCode = { ...code, fingerprints: await fingerprints(), host: host(), loopback };
    sendJson(response, 200, body, NO_STORE);
  };

  const redeemCode = async (fields: Fields): Promise<{ token: string; user: User }> => {
    const grant = await codes.redeem(textIn(fields, "code"));
    if (grant === undefined || (await tokens.problemOf(grant)) !== undefined) {
      throw new TriremeError("Unauthorized", "the login link has been used or has expired", {
        fix: "run `tri ui` for a new one",
      });
    }
    return { token: await tokens.issueSession(grant), user: grant.user };
  };

  const redeemAtIssuer = async (fields: Fields, exchange: Exchange): Promise<{ token: string; user: User }> => {
    const grant = {
      issuer: textIn(fields, "issuer"),
      code: textIn(fields, "code"),
      codeVerifier: textIn(fields, "codeVerifier"),
      redirectUri: textIn(fields, "redirectUri"),
    };
    const evicted = new AbortController();
    exchanges.add(evicted, exchange.request.socket.remoteAddress ?? "")?.abort();
    try {
      return await oidc.exchange(grant, AbortSignal.any([evicted.signal, exchange.signal]));
    } finally {
      exchanges.delete(evicted);
    }
  };

  const createSession = async (exchange: Exchange): Promise<void> => {
    const fields = (parseBody(await exchange.body(), headerOf(exchange.request, "content-type")) ?? {}) as Fields;
    const { token, user } = await (fields["issuer"] === undefined
      ? redeemCode(fields)
      : redeemAtIssuer(fields, exchange));
    exchange.audit.user = user;
    const { expiresAt } = tokens.credentialOf(token, user);
    sendJson(exchange.response, 200, { token, expiresAt } satisfies Session, NO_STORE);
  };

  const logOut = async ({ credential, response }: Exchange): Promise<void> => {
    if (credential().session !== undefined) await credentials.forget(credential());
    sendJson(response, 200, {});
  };

  const options = get(LOGIN_OPTIONS_PATH, "public", async ({ response }) =>
    sendJson(response, 200, await oidc.loginOptions()),
  );
  return [
    post(LOGIN_CODES_PATH, authorizeLogin, createCode),
    post(SESSIONS_PATH, "public", createSession),
    post(LOGOUT_PATH, anyUser, logOut),
    { ...options, timeoutMs: OPTIONS_TIMEOUT_MS },
  ];
}

/**
 * Throws Forbidden for nodes and components, and for an impersonated user, whose session would outlive the permission
 * to impersonate and hide the caller from the audit log.
 */
function authorizeLogin({ caller: { user, actor } }: Exchange): void {
  if (actor !== undefined)
    throw new TriremeError("Forbidden", "an impersonated user cannot log in to the web interface");
  const isComponent = user.name.startsWith("system:") && accountNamespace(user.name) === undefined;
  if (isComponent || user.member !== undefined || user.groups.some((group) => MACHINE_GROUPS.has(group))) {
    throw new TriremeError(
      "Forbidden",
      `User "${user.name}" is part of the cluster and cannot log in to the web interface`,
    );
  }
}

function textIn(fields: Fields, name: string): string {
  const value = fields[name];
  if (typeof value === "string" && value !== "") return value;
  throw new TriremeError("BadRequest", `${name}: Required value`);
}
