import { TriremeError } from "@trireme/base";
import { type AuthorizationCode, type LoginOptions, SESSIONS_PATH, type Session, UI_PATH } from "@trireme/contracts";
import { request } from "./http.ts";
import { base64Url, logIn } from "./session.ts";

const PENDING = "trireme.login";

type Pending = Omit<AuthorizationCode, "code"> & { readonly state: string; readonly next: string };

/** Leaves for the issuer's login page (OpenID Connect Core 3.1, with PKCE by RFC 7636). */
export async function startLogin(issuer: LoginOptions["issuers"][number], next: string): Promise<void> {
  const random = (): string => base64Url(crypto.getRandomValues(new Uint8Array(32)));
  const redirectUri = `${location.origin}${UI_PATH}/login`;
  const pending: Pending = { issuer: issuer.url, codeVerifier: random(), state: random(), redirectUri, next };
  sessionStorage.setItem(PENDING, JSON.stringify(pending));
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(pending.codeVerifier));
  const url = new URL(issuer.authorizationEndpoint);
  const query = {
    response_type: "code",
    scope: "openid email profile",
    client_id: issuer.clientId,
    redirect_uri: redirectUri,
    state: pending.state,
    code_challenge: base64Url(new Uint8Array(digest)),
    code_challenge_method: "S256",
  };
  for (const [key, value] of Object.entries(query)) url.searchParams.set(key, value);
  location.assign(url);
}

/** Logs in with the code of `tri ui` or of an issuer, if `url` has one. Returns whether it had. */
export async function finishLogin({ hash, searchParams }: URL): Promise<boolean> {
  const redeem = async (body: object, next?: string): Promise<true> => {
    logIn((await request<Session>(SESSIONS_PATH, { method: "POST", body, token: "" })).token, next);
    return true;
  };
  const code = new URLSearchParams(hash.slice(1)).get("code");
  if (code !== null) return redeem({ code });
  if (!searchParams.has("state")) return false;
  const { state, next, ...pending } = JSON.parse(sessionStorage.getItem(PENDING) ?? "{}") as Pending;
  sessionStorage.removeItem(PENDING);
  if (state !== searchParams.get("state"))
    throw new TriremeError("BadRequest", "This login was not started in this tab. Log in again.");
  const refusal = searchParams.get("error_description") ?? searchParams.get("error");
  if (refusal !== null) throw new TriremeError("Unauthorized", `The issuer refused the login: ${refusal}`);
  return redeem({ ...pending, code: searchParams.get("code") }, next);
}
