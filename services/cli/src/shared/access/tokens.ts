import { CONFIGMAPS, type ConfigMap, SECRETS, type Secret } from "@trireme/api";
import { TriremeError, errorFrom, hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  type HostRole,
  TOKEN_SECRET_TYPE,
  type TokenData,
  createJoinToken,
  fingerprintOf,
  formatJoinToken,
  hostRecordName,
  joinSecretHash,
  tokenSecretName,
} from "@trireme/pki";
import { type Access, ignoreNotFound } from "./access.ts";

const NAMESPACE = "kube-system";

/** A row of `tri cluster token list`. */
export interface TokenRow {
  readonly id: string;
  readonly role: string;
  readonly expires: string;
  /** Name of the machine that joined with this token. */
  readonly usedBy: string;
  readonly state: "valid" | "used" | "expired" | "spent";
}

/** Additional permissions of a join token. See {@link TokenData}. */
export type TokenGrants = Pick<TokenData, "replace" | "address">;

/** Maximum attempts to create a token. Overload and leader elections are usually transient. */
const TRIES = 3;

/**
 * Creates a token that lets one machine join. Only its hash is stored. If a response is lost, another token is created,
 * and the first expires unused.
 */
export async function createToken(
  access: Access,
  role: HostRole,
  ttlMs: number,
  grants: TokenGrants = {},
): Promise<string> {
  for (let tries = 1; ; tries++) {
    try {
      return await createOne(access, role, ttlMs, grants);
    } catch (thrown) {
      const error = errorFrom(thrown);
      if (tries === TRIES || !(error.retryable || error.code === "Unknown")) throw error;
    }
  }
}

async function createOne({ client, ca }: Access, role: HostRole, ttlMs: number, grants: TokenGrants): Promise<string> {
  if (ca === undefined)
    throw new TriremeError("BadRequest", "a join token needs a kubeconfig with a certificate-authority");
  const token = createJoinToken(fingerprintOf(ca));
  const data: TokenData = {
    "token-id": token.id,
    "token-secret-hash": joinSecretHash(token.secret),
    expiration: new Date(Date.now() + ttlMs).toISOString(),
    "usage-trireme-join": role,
    ...grants,
  };
  const metadata = { name: tokenSecretName(token.id), namespace: NAMESPACE };
  const secret = { apiVersion: "v1", kind: "Secret", metadata, type: TOKEN_SECRET_TYPE, stringData: { ...data } };
  await secretsOf(client).create(secret as Secret & { metadata: typeof metadata });
  return formatJoinToken(token);
}

/** Throws NotFound if the cluster has no such machine to replace. */
export async function checkReplaced({ client }: Access, name: string, role: HostRole): Promise<void> {
  const record = await ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, NAMESPACE).get(hostRecordName(name)));
  if (record?.data?.["role"] !== role) {
    throw new TriremeError("NotFound", `the cluster has no ${role} "${name}" to replace`, { fix: "check --role" });
  }
}

/** Lists join tokens, sorted by expiration time. */
export async function listTokens({ client }: Access): Promise<TokenRow[]> {
  const { items } = await secretsOf(client).list();
  return items
    .flatMap((secret) => rowOf(secret, Date.now()) ?? [])
    .toSorted((a, b) => (a.expires < b.expires ? -1 : 1));
}

/** Revokes a token. Machines that have joined with it are not affected. */
export async function revokeToken({ client }: Access, text: string): Promise<string> {
  // Accept either the full token or just its ID.
  const id = text.split(".").at(-2) ?? text;
  try {
    await secretsOf(client).delete(tokenSecretName(id));
  } catch (thrown) {
    if (!hasCode(thrown, "NotFound")) throw thrown;
    throw new TriremeError("NotFound", `no token "${id}"`, { fix: "./tri cluster token list shows all tokens" });
  }
  return id;
}

/** Converts a token Secret to a table row. Returns undefined for other Secrets. */
export function rowOf(secret: Secret, nowMs: number): TokenRow | undefined {
  if (secret.type !== TOKEN_SECRET_TYPE) return undefined;
  const data = dataOf(secret);
  const expires = data.expiration ?? "";
  const expired = !(Date.parse(expires) > nowMs);
  const used = data["used-by-name"];
  return {
    id: data["token-id"] ?? "",
    role: data["usage-trireme-join"] ?? "",
    expires,
    usedBy: used ?? "",
    state: data.spent !== undefined ? "spent" : expired ? "expired" : used === undefined ? "valid" : "used",
  };
}

function dataOf(secret: Secret): Partial<TokenData> {
  const entries = Object.entries(secret.data ?? {});
  return Object.fromEntries(entries.map(([key, value]) => [key, Buffer.from(value, "base64").toString()]));
}

function secretsOf(client: ApiClient) {
  return client.resource<Secret>(SECRETS, NAMESPACE);
}
