import { type KeyObject, createHash, createPrivateKey, createPublicKey, generateKeyPairSync } from "node:crypto";
import { TriremeError } from "@trireme/base";

/*
 * A recovery key is an X25519 key pair. Servers store the public key, so that they can make backups. The private key is
 * shown once and kept by the operator, possibly on paper. It is written as 32 bytes and a 20-bit checksum in
 * Crockford's base 32, which has no ambiguous letters, in groups of four:
 *
 *   TRIREC-0000-1111-2222-...
 */
const PREFIX = "TRIREC";
const ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
const SECRET_BYTES = 32;
/** Number of base-32 digits needed for a 256-bit key. */
const SECRET_DIGITS = 52;
/** Checksum length in digits. With 20 bits, a typo has a one-in-a-million chance of going undetected. */
const CHECK_DIGITS = 4;
const GROUP = 4;

/** Name of the public key file. */
export const RECOVERY_FILE = "recovery.pub";

/** DER prefixes of raw X25519 keys (RFC 8410). */
const PRIVATE_DER = Buffer.from("302e020100300506032b656e04220420", "hex");
const PUBLIC_DER = Buffer.from("302a300506032b656e032100", "hex");

export interface RecoveryPublic {
  /** Key ID: sixteen hex digits of the key's hash. */
  readonly id: string;
  readonly key: KeyObject;
  /** The raw key, 32 bytes. */
  readonly raw: Buffer;
}

export interface RecoveryPrivate {
  readonly key: KeyObject;
  readonly public: RecoveryPublic;
}

/** Creates a key pair. Returns the private key in printable form (`typed`) and the public key file's contents. */
export function createRecoveryKey(): { readonly typed: string; readonly file: string; readonly id: string } {
  const { privateKey } = generateKeyPairSync("x25519");
  const raw = privateKey.export({ type: "pkcs8", format: "der" }).subarray(-SECRET_BYTES);
  const pub = publicOf(privateKey);
  return { typed: formatSecret(raw), file: renderPublic(pub), id: pub.id };
}

/** Formats 32 secret bytes as text. */
export function formatSecret(raw: Uint8Array): string {
  const digits = toDigits(raw) + checkOf(raw);
  const groups = Array.from({ length: digits.length / GROUP }, (_, i) => digits.slice(i * GROUP, (i + 1) * GROUP));
  return [PREFIX, ...groups].join("-");
}

/** Parses a private key as typed by a person: ignores case, spaces and dashes, and accepts O for 0 and I or L for 1. */
export function parseSecret(typed: string): RecoveryPrivate {
  const reject = (why: string): never => {
    throw new TriremeError(
      "BadRequest",
      `not a recovery key: ${why}. The format is ${PREFIX}-xxxx-xxxx-..., with 14 groups of four`,
    );
  };
  const text = typed.toUpperCase().replaceAll(/[\s-]/g, "");
  if (!text.startsWith(PREFIX)) return reject(`it does not begin with ${PREFIX}`);
  const digits = text.slice(PREFIX.length).replaceAll("O", "0").replaceAll(/[IL]/g, "1");
  const invalid = /[^0-9A-HJKMNP-TV-Z]/u.exec(digits)?.[0];
  if (invalid !== undefined) return reject(`invalid character "${invalid}"`);
  const expected = SECRET_DIGITS + CHECK_DIGITS;
  if (digits.length !== expected) return reject(`it has ${digits.length} characters after ${PREFIX}, not ${expected}`);
  const raw = fromDigits(digits.slice(0, SECRET_DIGITS));
  if (raw === undefined || checkOf(raw) !== digits.slice(SECRET_DIGITS)) {
    return reject("its checksum is wrong: a character is mistyped, or two are swapped");
  }
  const key = createPrivateKey({ key: Buffer.concat([PRIVATE_DER, raw]), format: "der", type: "pkcs8" });
  return { key, public: publicOf(key) };
}

/** Parses a public key file. Throws Invalid, naming `source`, if it is malformed. */
export function parsePublic(text: string, source: string): RecoveryPublic {
  const [, id, key] = /^trireme-recovery-x25519 ([0-9a-f]{16}) ([A-Za-z0-9+/]{43}=)\s*$/.exec(text) ?? [];
  const raw = Buffer.from(key ?? "", "base64");
  if (raw.length !== 32 || id !== idOf(raw)) {
    throw new TriremeError(
      "Invalid",
      `${source} is not a public recovery key; create a new key with tri backup recovery-key --new`,
    );
  }
  return { id, raw, key: publicKeyOf(raw) };
}

export function publicKeyOf(raw: Uint8Array): KeyObject {
  return createPublicKey({ key: Buffer.concat([PUBLIC_DER, raw]), format: "der", type: "spki" });
}

export function rawOf(key: KeyObject): Buffer {
  return key.export({ type: "spki", format: "der" }).subarray(-32);
}

function publicOf(privateKey: KeyObject): RecoveryPublic {
  const key = createPublicKey(privateKey);
  const raw = rawOf(key);
  return { id: idOf(raw), raw, key };
}

function renderPublic({ id, raw }: RecoveryPublic): string {
  return `trireme-recovery-x25519 ${id} ${raw.toString("base64")}\n`;
}

function idOf(raw: Uint8Array): string {
  return createHash("sha256").update("trireme recovery key\0").update(raw).digest("hex").slice(0, 16);
}

function checkOf(raw: Uint8Array): string {
  return toDigits(createHash("sha256").update("trireme recovery check\0").update(raw).digest().subarray(0, 3)).slice(
    0,
    CHECK_DIGITS,
  );
}

/** Encodes five bits per digit, most significant first, padded with zeros. */
function toDigits(bytes: Uint8Array): string {
  let digits = "";
  let bits = 0;
  let held = 0;
  for (const byte of bytes) {
    held = (held << 8) | byte;
    bits += 8;
    while (bits >= 5) {
      bits -= 5;
      digits += ALPHABET[(held >> bits) & 31];
    }
    held &= (1 << bits) - 1;
  }
  return bits === 0 ? digits : digits + ALPHABET[(held << (5 - bits)) & 31];
}

/** Decodes base 32. Returns undefined for non-zero padding, so that each key has exactly one encoding. */
function fromDigits(digits: string): Buffer | undefined {
  const bytes: number[] = [];
  let bits = 0;
  let held = 0;
  for (const digit of digits) {
    held = (held << 5) | ALPHABET.indexOf(digit);
    bits += 5;
    if (bits >= 8) {
      bits -= 8;
      bytes.push(held >> bits);
      held &= (1 << bits) - 1;
    }
  }
  return held === 0 ? Buffer.from(bytes) : undefined;
}
