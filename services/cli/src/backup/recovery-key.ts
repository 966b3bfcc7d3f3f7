import { type KeyObject, createHash, createHmac, createPrivateKey, createPublicKey, randomBytes } from "node:crypto";
import { base32crockford, bech32 } from "@scure/base";
import { TriremeError } from "@trireme/base";

/*
 * A recovery key is an X25519 key pair. Servers store the public key, so that they can make backups. The private key is
 * shown once, as an age identity (Bech32, which has a checksum), and kept by the operator, possibly on paper.
 *
 * Release 0.2.0 showed the same 32 bytes as TRIREC-xxxx-xxxx-...: Crockford's base 32 with a checksum of four digits.
 */
const AGE_PREFIX = "AGE-SECRET-KEY-";
const KEY_BYTES = 32;
const KEY_DIGITS = 52;

/** Name of the public key file. */
export const RECOVERY_FILE = "recovery.pub";

/**
 * Name of the file with a secret that is derived from the private key. Like all shared files, it is in each backup. age
 * prevents reading or changing a file without the private key, so a backup that contains it was written by a server.
 */
export const PROOF_FILE = "recovery.proof";

/** Files that all servers share, in base64 by name. */
export type SharedFiles = Readonly<Record<string, string>>;

/** DER prefix of a raw X25519 private key (RFC 8410). */
const PRIVATE_DER = Buffer.from("302e020100300506032b656e04220420", "hex");

export interface RecoveryPublic {
  /** Key ID: sixteen hex digits of the key's hash. */
  readonly id: string;
  /** The key in age's encoding. */
  readonly recipient: string;
  /** The raw key, 32 bytes. */
  readonly raw: Buffer;
}

export interface RecoveryPrivate {
  /** The key in age's encoding. */
  readonly identity: string;
  readonly key: KeyObject;
  /** The content of {@link PROOF_FILE}. */
  readonly proof: string;
  readonly public: RecoveryPublic;
}

/** The texts of a private key, by their prefix without dashes. `decode` returns undefined for a wrong checksum. */
const ENCODINGS = [
  {
    prefix: "AGESECRETKEY1",
    digits: KEY_DIGITS + 6,
    invalid: /[^02-9AC-HJ-NP-Z]/u,
    one: "L",
    decode: (digits: string): Uint8Array | undefined => {
      const words = bech32.decodeUnsafe(`${AGE_PREFIX}1${digits}`)?.words;
      return (words && bech32.fromWordsUnsafe(words)) ?? undefined;
    },
  },
  {
    prefix: "TRIREC",
    digits: KEY_DIGITS + 4,
    invalid: /[^0-9A-HJKMNP-TV-Z]/u,
    one: "1",
    decode: (digits: string): Uint8Array | undefined => {
      // The last digit holds one bit of the key and four zeros.
      if (!"0G".includes(digits[KEY_DIGITS - 1]!)) return undefined;
      const raw = base32crockford.decode(digits.slice(0, KEY_DIGITS));
      const check = base32crockford.encode(
        createHash("sha256").update("trireme recovery check\0").update(raw).digest(),
      );
      return check.startsWith(digits.slice(KEY_DIGITS)) ? raw : undefined;
    },
  },
];

export function createRecoveryKey(): RecoveryPrivate {
  return privateKeyFrom(randomBytes(KEY_BYTES));
}

/** Returns the files that servers store of a key. Release 0.2.0 also reads that of the public key. */
export function serverFilesOf({ public: { id, raw }, proof }: RecoveryPrivate): SharedFiles {
  const publicText = `trireme-recovery-x25519 ${id} ${raw.toString("base64")}\n`;
  return { [PROOF_FILE]: btoa(proof), [RECOVERY_FILE]: btoa(publicText) };
}

/** An older release creates a key without a proof, and leaves that of the previous key. */
export function hasProofFor({ id }: RecoveryPublic, files: SharedFiles): boolean {
  return atob(files[PROOF_FILE] ?? "").startsWith(id);
}

/** Parses a typed private key: ignores case, spaces, dashes and comment lines, and accepts similar letters. */
export function parseSecret(typed: string): RecoveryPrivate {
  const text = typed.toUpperCase().replaceAll(/^#.*|[\s-]/gm, "");
  const encoding = ENCODINGS.find(({ prefix }) => text.startsWith(prefix));
  if (encoding === undefined) throw notAKey(`it does not begin with ${AGE_PREFIX}1 or TRIREC`);
  const digits = text.slice(encoding.prefix.length).replaceAll("O", "0").replaceAll(/[1IL]/g, encoding.one);
  const invalid = encoding.invalid.exec(digits)?.[0];
  if (invalid !== undefined) throw notAKey(`invalid character "${invalid}"`);
  if (digits.length !== encoding.digits) {
    throw notAKey(`it has ${digits.length} characters after its prefix, not ${encoding.digits}`);
  }
  const raw = encoding.decode(digits);
  if (raw === undefined) throw notAKey("its checksum is wrong: a character is mistyped, or two are swapped");
  return privateKeyFrom(raw);
}

/** Parses a public key file. Throws Invalid, naming `source`, if it is malformed. */
export function parsePublic(text: string, source: string): RecoveryPublic {
  const [, id, base64 = ""] = /^trireme-recovery-x25519 ([0-9a-f]{16}) ([A-Za-z0-9+/]{43}=)\s*$/.exec(text) ?? [];
  const key = publicKeyFrom(Buffer.from(base64, "base64"));
  if (id !== key.id) {
    throw new TriremeError(
      "Invalid",
      `${source} is not a public recovery key; create a new key with tri backup recovery-key --new`,
    );
  }
  return key;
}

/** Throws Forbidden unless `id`, from the header of a backup, is the ID of this key. */
export function checkKeyId(id: string, secret: RecoveryPrivate): void {
  if (id === secret.public.id) return;
  throw new TriremeError(
    "Forbidden",
    `the backup was encrypted for recovery key ${id}, but the provided key is ${secret.public.id}`,
  );
}

function privateKeyFrom(raw: Uint8Array): RecoveryPrivate {
  const key = createPrivateKey({ key: Buffer.concat([PRIVATE_DER, raw]), format: "der", type: "pkcs8" });
  const publicRaw = createPublicKey(key).export({ type: "spki", format: "der" }).subarray(-KEY_BYTES);
  const publicKey = publicKeyFrom(publicRaw);
  const proof = `${publicKey.id} ${createHmac("sha256", raw).update("trireme backup proof").digest("hex")}\n`;
  return { identity: bech32.encodeFromBytes(AGE_PREFIX, raw).toUpperCase(), key, proof, public: publicKey };
}

function publicKeyFrom(raw: Buffer): RecoveryPublic {
  const id = createHash("sha256").update("trireme recovery key\0").update(raw).digest("hex").slice(0, 16);
  return { id, raw, recipient: bech32.encodeFromBytes("age", raw) };
}

/** The reason must not contain the key: it is a secret, even if mistyped. */
function notAKey(why: string): TriremeError {
  return new TriremeError("BadRequest", `not a recovery key: ${why}`);
}
