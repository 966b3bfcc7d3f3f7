import type { SigningKeys } from "../auth/tokens/signing-keys.ts";
import { ISSUER } from "../auth/tokens/token-authority.ts";
import { sendBytes, sendJson } from "./exchange.ts";
import { type Authorize, type Route, get } from "./routes.ts";

const KEYS_PATH = "/openid/v1/jwks";

/** Returns the OIDC discovery routes, which external services use to verify ServiceAccount tokens. */
export function openIdRoutes(authorize: Authorize, keys: SigningKeys): Route[] {
  const document = {
    issuer: ISSUER,
    jwks_uri: `${ISSUER}${KEYS_PATH}`,
    response_types_supported: ["id_token"],
    subject_types_supported: ["public"],
    id_token_signing_alg_values_supported: ["ES256"],
  };
  const keySet = (): string =>
    JSON.stringify({
      keys: [...keys.verifying.values()].map(({ id, publicKey }) => {
        return { ...publicKey.export({ format: "jwk" }), use: "sig", kid: id, alg: "ES256" };
      }),
    });
  return [
    get("/.well-known/openid-configuration", authorize, ({ response }) => sendJson(response, 200, document)),
    get(KEYS_PATH, authorize, ({ response }) => sendBytes(response, 200, keySet(), "application/jwk-set+json")),
  ];
}
