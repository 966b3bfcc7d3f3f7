import {
  type KeyObject,
  createCipheriv,
  createDecipheriv,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
} from "node:crypto";
import { TriremeError } from "@trireme/base";
import { type RecoveryPrivate, type RecoveryPublic, publicKeyOf, rawOf } from "./recovery-key.ts";

/*
 * Format of a backup file: header | chunk*. Header: magic (8 bytes) | version (uint16, big endian) | recovery key ID
 * (8 bytes) | ephemeral X25519 public key (32 bytes). The chunk key is derived from both public keys and their shared
 * secret (HKDF-SHA256). It is unique per backup, so nonces can be counters.
 *
 * Each chunk holds 64 KiB of plaintext; the last may be shorter, but not empty. Chunks are encrypted with AES-256-GCM
 * and followed by the tag (the STREAM construction). Nonce: chunk number (11 bytes) | 1 for the last chunk, else 0.
 * Associated data: the header. Missing, repeated, reordered and foreign chunks fail to decrypt, and so does a truncated
 * file.
 */
const MAGIC = Buffer.from("TRIBACKP", "latin1");
const VERSION = 1;
const KEY_ID_BYTES = 8;
const HEAD_BYTES = MAGIC.length + 2 + KEY_ID_BYTES + 32;
const TAG_BYTES = 16;
const CIPHER = "aes-256-gcm";

/** Plaintext bytes per chunk, which are buffered in memory until authenticated. */
export const CHUNK_BYTES = 64 * 1024;
const SEALED_BYTES = CHUNK_BYTES + TAG_BYTES;

/** Encrypts a backup incrementally. `push` and `finish` return the bytes to write next. */
export class BackupEncryptor {
  /** The file header. */
  readonly head: Buffer;
  private readonly key: Buffer;
  private buffered: Buffer = Buffer.alloc(0);
  private chunk = 0;

  constructor(to: RecoveryPublic) {
    const { privateKey, publicKey } = generateKeyPairSync("x25519");
    const version = Buffer.alloc(2);
    version.writeUInt16BE(VERSION);
    this.head = Buffer.concat([MAGIC, version, Buffer.from(to.id, "hex"), rawOf(publicKey)]);
    this.key = chunkKey(privateKey, to.key, rawOf(publicKey), to.raw);
  }

  push(plain: Uint8Array): Buffer {
    this.buffered = Buffer.concat([this.buffered, plain]);
    const sealed: Buffer[] = [];
    // Keep at least one byte, so that the last chunk is never empty.
    while (this.buffered.length > CHUNK_BYTES) {
      sealed.push(this.seal(this.buffered.subarray(0, CHUNK_BYTES), false));
      this.buffered = this.buffered.subarray(CHUNK_BYTES);
    }
    return Buffer.concat(sealed);
  }

  finish(): Buffer {
    return this.seal(this.buffered, true);
  }

  private seal(plain: Uint8Array, isLast: boolean): Buffer {
    const cipher = createCipheriv(CIPHER, this.key, nonceOf(this.chunk++, isLast));
    cipher.setAAD(this.head);
    return Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
  }
}

/** Decrypts a backup incrementally. Returns only authenticated plaintext. */
export class BackupDecryptor {
  private readonly secret: RecoveryPrivate;
  private head: Buffer | undefined;
  private key: Buffer = Buffer.alloc(0);
  private buffered: Buffer = Buffer.alloc(0);
  private chunk = 0;

  constructor(secret: RecoveryPrivate) {
    this.secret = secret;
  }

  /** Throws Invalid for a damaged file or an unsupported format, Forbidden for the wrong recovery key. */
  push(bytes: Uint8Array): Buffer {
    this.buffered = Buffer.concat([this.buffered, bytes]);
    if (this.head === undefined && !this.readHead()) return Buffer.alloc(0);
    const opened: Buffer[] = [];
    // Hold back a full chunk until more data arrives, since it may be the final chunk.
    while (this.buffered.length > SEALED_BYTES) {
      const sealed = this.buffered.subarray(0, SEALED_BYTES);
      const plain = this.open(sealed, false);
      if (plain === undefined) throw this.damaged();
      opened.push(plain);
      this.chunk += 1;
      this.buffered = this.buffered.subarray(SEALED_BYTES);
    }
    return Buffer.concat(opened);
  }

  /** Called at the end of the file. Throws Invalid if it is truncated. */
  finish(): Buffer {
    if (this.head === undefined) throw notABackup();
    const last = this.open(this.buffered, true);
    if (last !== undefined) return last;
    const isWhole = this.buffered.length === SEALED_BYTES && this.open(this.buffered, false) !== undefined;
    if (isWhole || this.buffered.length < SEALED_BYTES) throw truncated();
    throw this.damaged();
  }

  private readHead(): boolean {
    if (!MAGIC.subarray(0, this.buffered.length).equals(this.buffered.subarray(0, MAGIC.length))) throw notABackup();
    if (this.buffered.length < HEAD_BYTES) return false;
    const head = this.buffered.subarray(0, HEAD_BYTES);
    const version = head.readUInt16BE(MAGIC.length);
    if (version !== VERSION) {
      throw new TriremeError(
        "Invalid",
        `the backup has format ${version}, but this release reads format ${VERSION}: use the release that wrote it`,
      );
    }
    const id = head.subarray(MAGIC.length + 2, MAGIC.length + 2 + KEY_ID_BYTES).toString("hex");
    const { public: own, key } = this.secret;
    if (id !== own.id) {
      throw new TriremeError(
        "Forbidden",
        `the backup was encrypted for recovery key ${id}, but the provided key is ${own.id}`,
      );
    }
    const ephemeral = head.subarray(-32);
    this.key = chunkKey(key, publicKeyOf(ephemeral), ephemeral, own.raw);
    this.head = Buffer.from(head);
    this.buffered = this.buffered.subarray(HEAD_BYTES);
    return true;
  }

  private open(sealed: Buffer, isLast: boolean): Buffer | undefined {
    if (sealed.length <= TAG_BYTES) return undefined;
    const decipher = createDecipheriv(CIPHER, this.key, nonceOf(this.chunk, isLast), { authTagLength: TAG_BYTES });
    decipher.setAAD(this.head!);
    decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
    try {
      return Buffer.concat([decipher.update(sealed.subarray(0, -TAG_BYTES)), decipher.final()]);
    } catch {
      return undefined; // Authentication failed.
    }
  }

  private damaged(): TriremeError {
    const at = HEAD_BYTES + this.chunk * SEALED_BYTES;
    return new TriremeError(
      "Invalid",
      `the backup is damaged: authentication failed for the ${CHUNK_BYTES / 1024} KiB from byte ${at}; use another copy`,
    );
  }
}

function chunkKey(own: KeyObject, other: KeyObject, ephemeral: Uint8Array, recovery: Uint8Array): Buffer {
  const shared = diffieHellman({ privateKey: own, publicKey: other });
  const salt = Buffer.concat([ephemeral, recovery]);
  return Buffer.from(hkdfSync("sha256", shared, salt, "trireme backup 1", 32));
}

function nonceOf(chunk: number, isLast: boolean): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeBigUInt64BE(BigInt(chunk), 3);
  nonce[11] = isLast ? 1 : 0;
  return nonce;
}

function notABackup(): TriremeError {
  return new TriremeError("Invalid", "the file is not a backup written by tri backup");
}

function truncated(): TriremeError {
  return new TriremeError("Invalid", "the backup is truncated; use another copy");
}
