import { type KeyObject, createHash, createHmac, createPrivateKey, createPublicKey, randomBytes } from "node:crypto";
import { bech32 } from "@scure/base";
import { TriremeError } from "@trireme/base";
import { cliError } from "../../shared/errors/problem.ts";

/*
 * A recovery key is an X25519 key pair. Servers store the public key, so that they can make backups. The private key is
 * shown once, as an age identity (Bech32, which has a checksum), and kept by the operator, possibly on paper.
 */
const AGE_PREFIX = "AGE-SECRET-KEY-";
const KEY_BYTES = 32;
/** The key and its checksum, in Bech32. */
const KEY_DIGITS = 58;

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

export function createRecoveryKey(): RecoveryPrivate {
  return privateKeyFrom(randomBytes(KEY_BYTES));
}

/** Returns the files that servers store of a key. */
export function serverFilesOf({ public: { id, raw }, proof }: RecoveryPrivate): SharedFiles {
  const publicText = `trireme-recovery-x25519 ${id} ${raw.toString("base64")}\n`;
  return { [PROOF_FILE]: btoa(proof), [RECOVERY_FILE]: btoa(publicText) };
}

export function hasProofFor({ id }: RecoveryPublic, files: SharedFiles): boolean {
  return atob(files[PROOF_FILE] ?? "").startsWith(id);
}

/** Parses a typed private key: ignores case, spaces, dashes and comment lines, and accepts similar letters. */
export function parseSecret(typed: string): RecoveryPrivate {
  const text = typed.toUpperCase().replaceAll(/^#.*|[\s-]/gm, "");
  const prefix = `${AGE_PREFIX.replaceAll("-", "")}1`;
  if (!text.startsWith(prefix)) throw notAKey(`it does not begin with ${AGE_PREFIX}1`);
  const digits = text.slice(prefix.length).replaceAll("O", "0").replaceAll(/[1I]/g, "L");
  const invalid = /[^02-9AC-HJ-NP-Z]/u.exec(digits)?.[0];
  if (invalid !== undefined) throw notAKey(`invalid character "${invalid}"`);
  if (digits.length !== KEY_DIGITS)
    throw notAKey(`it has ${digits.length} characters after its prefix, not ${KEY_DIGITS}`);
  const words = bech32.decodeUnsafe(`${AGE_PREFIX}1${digits}`)?.words;
  const raw = words && bech32.fromWordsUnsafe(words);
  if (!raw) throw notAKey("its checksum is wrong: a character is mistyped, or two are swapped");
  return privateKeyFrom(raw);
}

/** Parses a public key file. Throws Invalid, naming `source`, if it is malformed. */
export function parsePublic(text: string, source: string): RecoveryPublic {
  const [, id, base64 = ""] = /^trireme-recovery-x25519 ([0-9a-f]{16}) ([A-Za-z0-9+/]{43}=)\s*$/.exec(text) ?? [];
  const key = publicKeyFrom(Buffer.from(base64, "base64"));
  if (id !== key.id) {
    throw new TriremeError("Invalid", `${source} is not a public recovery key`, {
      fix: "create a new key with tri cluster backup recovery-key --new",
    });
  }
  return key;
}

/** Throws Forbidden unless `id`, from the header of a backup, is the ID of this key. */
export function checkKeyId(id: string, secret: RecoveryPrivate): void {
  if (id === secret.public.id) return;
  throw cliError(
    "wrong-recovery-key",
    `the backup was encrypted for recovery key ${id}, but the provided key is ${secret.public.id}`,
    { place: "recovery key" },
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
  return { id, raw };
}

/** The reason must not contain the key: it is a secret, even if mistyped. */
function notAKey(why: string): TriremeError {
  return cliError("wrong-recovery-key", `not a recovery key: ${why}`, { place: "recovery key" });
}
