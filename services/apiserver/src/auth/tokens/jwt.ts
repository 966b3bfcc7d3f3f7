/**
 * Signs and verifies compact JWTs (RFC 7519). Only ES256 is accepted, which rules out `alg: none` and algorithm
 * confusion attacks that use the public key as an HMAC secret.
 */
import { type KeyObject, createHash, createPrivateKey, createPublicKey, sign, verify } from "node:crypto";
import { BoundedMap, TriremeError, isRecord, tryParseJson } from "@trireme/base";

const ALGORITHM = "ES256";
/** P-256 signatures in JWTs are two 32-byte numbers, not DER. */
const ENCODING = "ieee-p1363";
const SIGNATURE_BYTES = 64;

/** Maximum token length. Issued tokens are about 1 KiB. */
const MAX_TOKEN_LENGTH = 16 * 1024;

/** Maximum number of cached tokens per key. Each active ServiceAccount or pod uses one. */
const MAX_VERIFIED = 4096;

type Claims = Readonly<Record<string, unknown>>;

/** The claims of verified tokens: clients send the same token with every request. */
const verified = new WeakMap<KeyObject, BoundedMap<string, Claims>>();

export interface TokenKey {
  /** Key id in the token header: a digest of the public key, as in Kubernetes. */
  readonly id: string;
  readonly publicKey: KeyObject;
  readonly privateKey?: KeyObject;
}

/** Parses a private or public EC P-256 key. `origin` identifies the key's source in error messages. */
export function tokenKeyFromPem(pem: string, origin: string): TokenKey {
  let privateKey: KeyObject | undefined;
  let publicKey: KeyObject;
  try {
    privateKey = pem.includes("PRIVATE KEY") ? createPrivateKey(pem) : undefined;
    publicKey = createPublicKey(pem);
  } catch (cause) {
    throw new TriremeError("Invalid", `${origin} is not a valid token signing key`, { cause });
  }
  if (publicKey.asymmetricKeyType !== "ec" || publicKey.asymmetricKeyDetails?.namedCurve !== "prime256v1") {
    throw new TriremeError("Invalid", `${origin} must be an EC P-256 key`);
  }
  const der = publicKey.export({ type: "spki", format: "der" });
  const id = createHash("sha256").update(der).digest("base64url");
  return { id, publicKey, ...(privateKey === undefined ? {} : { privateKey }) };
}

/** Signs claims with a private key. */
export function signToken(key: TokenKey, claims: object): string {
  const head = encode({ alg: ALGORITHM, kid: key.id, typ: "JWT" });
  const content = `${head}.${encode(claims)}`;
  const signature = sign("sha256", Buffer.from(content), { key: key.privateKey!, dsaEncoding: ENCODING });
  return `${content}.${signature.toString("base64url")}`;
}

/** Verifies a token's signature and returns its claims. Does not check `exp` or `nbf`. */
export function verifiedClaims(keys: ReadonlyMap<string, TokenKey>, token: string): Claims | undefined {
  if (token.length > MAX_TOKEN_LENGTH) return undefined;
  for (const { publicKey } of keys.values()) {
    const known = verified.get(publicKey)?.get(token);
    if (known !== undefined) return known;
  }
  const parts = token.split(".");
  if (parts.length !== 3) return undefined;
  const [head, body, mark] = parts as [string, string, string];
  const header = decode(head);
  if (header?.["alg"] !== ALGORITHM || typeof header["kid"] !== "string") return undefined;
  // No critical extensions are supported.
  if (header["crit"] !== undefined) return undefined;
  const key = keys.get(header["kid"]);
  const signature = Buffer.from(mark, "base64url");
  if (key === undefined || signature.length !== SIGNATURE_BYTES) return undefined;
  // The decoder skips invalid characters, so one token would have any number of spellings in the cache.
  if (signature.toString("base64url") !== mark) return undefined;
  const content = Buffer.from(`${head}.${body}`);
  if (!verify("sha256", content, { key: key.publicKey, dsaEncoding: ENCODING }, signature)) return undefined;
  const claims = decode(body);
  const known = verified.get(key.publicKey) ?? new BoundedMap<string, Claims>(MAX_VERIFIED);
  if (claims !== undefined) verified.set(key.publicKey, known.set(token, claims));
  return claims;
}

function encode(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString("base64url");
}

function decode(part: string): Record<string, unknown> | undefined {
  const value = tryParseJson(Buffer.from(part, "base64url").toString("utf8"));
  return isRecord(value) ? value : undefined;
}
