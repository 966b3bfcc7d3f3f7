import { TriremeError } from "@trireme/base";
import type { SigningKeyFiles, TokenKeyRing } from "../../auth/tokens/signing-keys.ts";
import { parseBody } from "../../http/body.ts";
import { headerOf, sendJson } from "../../http/exchange.ts";
import { type Authorize, type Route, get, post } from "../../http/routes.ts";
import { authorizeServer } from "../server-access.ts";
import type { ServerPeers } from "../server-peers.ts";
import type { TokenKeyPeers, TokenKeyRotator } from "./key-rotator.ts";

const RING_PATH = "/trireme/v1/token-keys/ring";
const ROTATE_PATH = "/trireme/v1/token-keys/rotate";

/** Routes under `/trireme/v1/token-keys`. Only other servers can read or change the keys. */
export function tokenKeyRoutes(authorize: Authorize, keys: SigningKeyFiles, rotator: TokenKeyRotator): Route[] {
  return [
    post(ROTATE_PATH, authorize, async ({ response }) => sendJson(response, 200, await rotator.rotate())),
    get(RING_PATH, authorizeServer, ({ response }) => sendJson(response, 200, keys.ring())),
    post(RING_PATH, authorizeServer, async ({ body, request, response }) => {
      const change = parseBody(await body(), headerOf(request, "content-type"));
      const { add, promote } = change as { add?: unknown; promote?: unknown };
      if (typeof add === "string") keys.add(add);
      else if (typeof promote === "string") keys.promote(promote);
      else throw new TriremeError("BadRequest", "the body must have the form {add: PEM} or {promote: id}");
      sendJson(response, 200, keys.ring());
    }),
  ];
}

/** Returns a client for other servers' token keys. */
export function tokenKeyPeers(servers: ServerPeers): TokenKeyPeers {
  const ringOf = async (answer: Promise<string>): Promise<TokenKeyRing> => JSON.parse(await answer) as TokenKeyRing;
  return {
    others: () => servers.others(),
    ring: (address) => ringOf(servers.call(address, "GET", RING_PATH)),
    change: (address, change) => ringOf(servers.call(address, "POST", RING_PATH, JSON.stringify(change))),
  };
}
