import { TriremeError } from "@trireme/base";
import { createHash } from "node:crypto";
import { createNatsKeys, deriveSigningKey, publicKeyOfSeed, signWithSeed, toBase32 } from "./nkeys.ts";
import type { BusPermissions } from "./permissions.ts";

/** An operator or account: a key pair that signs JWTs, and its own JWT. The seed is secret. */
export interface NatsSigner {
  readonly publicKey: string;
  readonly seed: string;
  /** The signer's own JWT, signed by its issuer. An operator's JWT is self-signed. */
  readonly jwt: string;
}

/** Client credentials: a user JWT and the matching nkey seed. Stored as `nats-creds/<identity>.json`. */
export interface NatsCredentials {
  readonly jwt: string;
  readonly seed: string;
}

/** Claims of a user JWT. */
export interface NatsUserClaims extends BusPermissions {
  /** The identity, e.g. `relay` or `node:node1`. */
  readonly name: string;
  /** Expiry in seconds since the epoch, after which the server disconnects the client. Default: no expiry. */
  readonly expires?: number;
  /** The server whose signing key signs the user; see {@link accountWithServers}. Default: the account's own key. */
  readonly server?: string;
}

/** "No limit" in NATS claims. */
const UNLIMITED = -1;

function toBase64Url(bytes: Uint8Array | string): string {
  return Buffer.from(bytes).toString("base64url");
}

interface Claims {
  readonly sub: string;
  readonly name: string;
  readonly exp?: number;
  readonly nats: Readonly<Record<string, unknown>>;
}

function signClaims(claims: Claims, issuerSeed: string, nowMs: number): string {
  const body = { ...claims, iss: publicKeyOfSeed(issuerSeed), iat: Math.floor(nowMs / 1000) };
  // `jti` is the hash of the claims without `jti`.
  const jti = toBase32(createHash("sha512-256").update(JSON.stringify(body)).digest());
  const head = toBase64Url(JSON.stringify({ typ: "JWT", alg: "ed25519-nkey" }));
  const unsigned = `${head}.${toBase64Url(JSON.stringify({ jti, ...body }))}`;
  return `${unsigned}.${toBase64Url(signWithSeed(issuerSeed, new TextEncoder().encode(unsigned)))}`;
}

/** Creates the NATS operator, the root of trust for all of the cluster's NATS credentials. */
export function createOperator(name: string, nowMs = Date.now()): NatsSigner {
  const keys = createNatsKeys("operator");
  const jwt = signClaims({ sub: keys.publicKey, name, nats: { type: "operator", version: 2 } }, keys.seed, nowMs);
  return { ...keys, jwt };
}

/** Creates the account that all cluster identities share. It has no JetStream, imports or exports. */
export function createAccount(name: string, operator: NatsSigner, nowMs = Date.now()): NatsSigner {
  const keys = createNatsKeys("account");
  const limits = {
    subs: UNLIMITED,
    data: UNLIMITED,
    payload: UNLIMITED,
    imports: 0,
    exports: 0,
    wildcards: false,
    conn: UNLIMITED,
    leaf: 0,
  };
  const nats = { type: "account", version: 2, limits, default_permissions: { pub: {}, sub: {} } };
  return { ...keys, jwt: signClaims({ sub: keys.publicKey, name, nats }, operator.seed, nowMs) };
}

/** Returns the account with a signing key for each of `servers`, so that it rejects the users of all other servers. */
export function accountWithServers(account: NatsSigner, operator: NatsSigner, servers: readonly string[]): NatsSigner {
  const { sub, name, iat = 0, nats } = readClaims(account.jwt);
  const keys = servers.map((server) => deriveSigningKey(account.seed, server).publicKey);
  // With the original time, the same servers give the same JWT.
  return {
    ...account,
    jwt: signClaims({ sub, name, nats: { ...nats, signing_keys: keys } }, operator.seed, iat * 1000),
  };
}

/** Creates a user. An empty `pub` or `sub` list grants nothing. */
export function createUser(claims: NatsUserClaims, account: NatsSigner, nowMs = Date.now()): NatsCredentials {
  const keys = createNatsKeys("user");
  return { jwt: signUser(claims, keys.publicKey, account, nowMs), seed: keys.seed };
}

/** Generates a user seed. Another process signs the user's JWT, given only the {@link publicKeyOfSeed}. */
export function createUserSeed(): string {
  return createNatsKeys("user").seed;
}

/** Signs claims for an existing key, e.g. to renew a user. */
export function signUser(claims: NatsUserClaims, publicKey: string, account: NatsSigner, nowMs = Date.now()): string {
  if (!publicKey.startsWith("U")) throw new TriremeError("BadRequest", "a user's public key must start with U");
  const toPermission = (list: readonly string[]): Record<string, readonly string[]> =>
    // NATS treats an absent allow list as "allow all".
    list.length === 0 ? { deny: [">"] } : { allow: list };
  const nats = {
    type: "user",
    version: 2,
    pub: toPermission(claims.pub),
    sub: toPermission(claims.sub),
    subs: UNLIMITED,
    data: UNLIMITED,
    payload: UNLIMITED,
    allowed_connection_types: ["STANDARD"],
    ...(claims.server !== undefined && { issuer_account: account.publicKey }),
  };
  const { seed } = claims.server === undefined ? account : deriveSigningKey(account.seed, claims.server);
  const exp = claims.expires === undefined ? {} : { exp: claims.expires };
  return signClaims({ sub: publicKey, name: claims.name, ...exp, nats }, seed, nowMs);
}

interface JwtClaims {
  readonly name: string;
  readonly sub: string;
  readonly iss: string;
  readonly iat?: number;
  readonly exp?: number;
  /** Permissions and limits. */
  readonly nats: object;
}

/** Returns the claims of a JWT without verifying the signature. */
export function readClaims(jwt: string): JwtClaims {
  const body = jwt.split(".")[1];
  if (body === undefined) throw new TriremeError("BadRequest", "not a JWT");
  return JSON.parse(Buffer.from(body, "base64url").toString()) as JwtClaims;
}
