import { createHash, randomBytes } from "node:crypto";
import { TriremeError } from "@trireme/base";

/** File name of the keyring in a server's shared directory. */
export const SEALING_FILE = "sealing.json";

/** AES-256. */
const KEY_BYTES = 32;

/** Maximum number of keys in a ring. A rotation needs two; interrupted rotations leave a few more. */
const MAX_KEYS = 16;

/** A key-encryption key, which encrypts data keys. */
export interface SealingKey {
  /** Sixteen hex digits of the key's hash, so that different keys have different ids. */
  readonly id: string;
  /** Time of creation, RFC 3339. */
  readonly created: string;
  readonly secret: Buffer;
}

/**
 * A server's key-encryption keys. Any key can decrypt. The first is the write key, unless the cluster has selected a
 * different key.
 */
export interface SealingRing {
  readonly keys: readonly SealingKey[];
}

/** Returns a key's id, a truncated hash that does not reveal the key. */
export function sealingKeyId(secret: Uint8Array): string {
  return createHash("sha256").update("trireme sealing key\0").update(secret).digest("hex").slice(0, 16);
}

/** Generates a random key. `created` is an RFC 3339 timestamp. */
export function createSealingKey(created: string): SealingKey {
  const secret = randomBytes(KEY_BYTES);
  return { id: sealingKeyId(secret), created, secret };
}

/** Serializes a keyring to its file format. */
export function renderSealingRing(ring: SealingRing): string {
  const keys = ring.keys.map(({ id, created, secret }) => ({ id, created, key: secret.toString("base64") }));
  return `${JSON.stringify({ version: 1, keys }, null, 2)}\n`;
}

/** Generates and serializes the keyring for a new cluster. */
export function createSealingRing(): string {
  return renderSealingRing({ keys: [createSealingKey(new Date().toISOString())] });
}

/** Parses a keyring file. Throws Invalid, naming `source`, if it is malformed. */
export function parseSealingRing(text: string, source: string): SealingRing {
  const refuse = (why: string): never => {
    throw new TriremeError(
      "Invalid",
      `${source} is not a valid encryption keyring: ${why}. All servers have the same file: ` +
        "copy it from another server, or restore it from a backup",
    );
  };
  let parsed: { version?: unknown; keys?: unknown };
  try {
    parsed = JSON.parse(text) as typeof parsed;
  } catch (thrown) {
    return refuse(`it is not JSON (${(thrown as Error).message.split(",")[0]})`);
  }
  if (typeof parsed !== "object" || parsed === null) return refuse("it contains no object");
  if (parsed.version !== 1) return refuse(`version ${String(parsed.version)} is not supported`);
  if (!Array.isArray(parsed.keys) || parsed.keys.length === 0) return refuse("it contains no keys");
  if (parsed.keys.length > MAX_KEYS)
    return refuse(`it contains ${parsed.keys.length} keys, at most ${MAX_KEYS} are allowed`);
  const keys = parsed.keys.map((one: unknown, i): SealingKey => {
    const { id, created, key } = (one ?? {}) as Record<string, unknown>;
    if (typeof key !== "string" || typeof created !== "string")
      return refuse(`keys[${i}] must have id, created and key`);
    const secret = Buffer.from(key, "base64");
    if (secret.length !== KEY_BYTES || secret.toString("base64") !== key) {
      return refuse(`keys[${i}].key is not the base64 of ${KEY_BYTES} bytes`);
    }
    if (id !== sealingKeyId(secret)) return refuse(`keys[${i}].key does not match its id: it was modified`);
    return { id: sealingKeyId(secret), created, secret };
  });
  if (new Set(keys.map((one) => one.id)).size < keys.length) return refuse("it contains a duplicate key");
  return { keys };
}

/** Returns the ring with additional keys at the end. Existing keys are kept. */
export function withSealingKeys(ring: SealingRing, added: readonly SealingKey[]): SealingRing {
  const keys = [...ring.keys];
  for (const key of added) if (!keys.some((one) => one.id === key.id)) keys.push(key);
  if (keys.length > MAX_KEYS) {
    throw new TriremeError("Invalid", `a keyring may contain at most ${MAX_KEYS} keys, got ${keys.length}`);
  }
  return { keys };
}

/** Returns the ring without the given keys. Throws Invalid if none would remain. */
export function withoutSealingKeys(ring: SealingRing, dropped: readonly string[]): SealingRing {
  const keys = ring.keys.filter((one) => !dropped.includes(one.id));
  if (keys.length === 0) throw new TriremeError("Invalid", "the last encryption key cannot be removed");
  return { keys };
}
