import { type Clock, TriremeError, errorFrom, sleepOn } from "@trireme/base";
import {
  CREDENTIALS_PATH,
  type CredentialList,
  type ListedCredential,
  REVOCATIONS_PATH,
  type Revocation,
} from "@trireme/contracts";
import { type CredentialRecords, idOf, kindOf } from "../auth/credential-records.ts";
import type { TokenAuthority } from "../auth/tokens/token-authority.ts";
import { sendJson } from "../http/exchange.ts";
import { type Authorize, type Route, get, post } from "../http/routes.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import { authorizeServer } from "./server-access.ts";
import type { ServerPeers } from "./server-peers.ts";

/** Responds once the server enforces all acknowledged revocations. Releases without revocations lack this path. */
const ENFORCED_PATH = `${REVOCATIONS_PATH}/enforced`;

interface CredentialParts {
  readonly credentials: CredentialRecords;
  readonly tokens: TokenAuthority;
  readonly reads: ConsistentReads;
  readonly peers: ServerPeers;
  readonly clock: Clock;
}

/** The routes of `tri user list` and `tri user revoke`. */
export function credentialRoutes(authorize: Authorize, parts: CredentialParts): Route[] {
  const { credentials, tokens, reads, peers, clock } = parts;
  const catchUp = async (): Promise<void> => reads.notOlderThan(await reads.revision());
  const revoke = async (id: string | null, user: string | null): Promise<void> => {
    if (id !== null) {
      const found = credentials.list().find(({ credential }) => idOf(credential) === id);
      if (found === undefined) throw new TriremeError("NotFound", `credential "${id}" not found`);
      return credentials.revoke(found.credential);
    }
    if (!user) throw new TriremeError("BadRequest", "id or user: Required value");
    if (user.startsWith("system:")) {
      throw new TriremeError(
        "BadRequest",
        `"${user}" cannot be revoked: delete its ServiceAccount or remove its machine`,
      );
    }
    await credentials.revokeUser(user);
    // Credentials have their time in whole seconds, and one that is issued after the response must be valid.
    await sleepOn(clock, 1001 - (clock.now() % 1000));
  };
  return [
    get(CREDENTIALS_PATH, authorize, async ({ query, response }) => {
      await catchUp();
      const items: ListedCredential[] = [];
      for (const { time, credential, usedAt } of credentials.list()) {
        const { user, expiresAt, issuedAt } = credential;
        const kind = kindOf(credential);
        const checked = kind === "certificate" && query.has("expired") ? { expiresAt: Infinity } : {};
        if ((await tokens.problemOf({ ...credential, ...checked }, true)) !== undefined) continue;
        const times = { firstUsedAt: time, lastUsedAt: usedAt, issuedAt, expiresAt };
        items.push({ kind, id: idOf(credential), user: user.name, ...times });
      }
      sendJson(response, 200, { items, revokedAccounts: await tokens.revokedAccounts() } satisfies CredentialList);
    }),
    post(REVOCATIONS_PATH, authorize, async ({ audit, query, response }) => {
      const id = query.get("id");
      const user = query.get("user");
      audit.received("create", { apiGroup: "trireme.dev", resource: "revocations", name: id ?? user ?? "" });
      await catchUp();
      await revoke(id, user);
      const others = (await peers.others()).map((address) => peers.call(address, "GET", ENFORCED_PATH));
      const results = await Promise.allSettled([catchUp(), ...others]);
      const problems = results.flatMap((one) => (one.status === "rejected" ? errorFrom(one.reason).message : []));
      sendJson(response, 200, { problems } satisfies Revocation);
    }),
    get(ENFORCED_PATH, authorizeServer, async ({ response }) => {
      await catchUp();
      sendJson(response, 200, {});
    }),
  ];
}
