import { createDecipheriv, createPublicKey, diffieHellman, hkdfSync } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import { type ArchiveFile, MANIFEST_FILE, PART_BYTES, notABackup, partName } from "./archive.ts";
import { CHUNK_BYTES, damagedChunk, truncated } from "./cipher.ts";
import { type RecoveryPrivate, checkKeyId } from "./recovery-key.ts";

/*
 * Reads the backups of release 0.2.0. The file is: magic and version (10 bytes) | key ID (8) | ephemeral X25519 key
 * (32) | chunks of AES-256-GCM, each with its tag. The nonce is the chunk's number and a flag for the last; the
 * associated data is the header. The plaintext is a sequence of records: type (1 byte) | length (4, big endian) | body.
 */
export const LEGACY_MAGIC = "TRIBACKP\x00\x01";
const HEADER_BYTES = 50;
const TAG_BYTES = 16;
const SEALED_BYTES = CHUNK_BYTES + TAG_BYTES;
const RECORD = { manifest: 1, fileName: 2, data: 3 };

/** Yields the content as the files of the current format. Each data record of the snapshot becomes a part. */
export async function* readLegacyBackup(file: FileHandle, secret: RecoveryPrivate): AsyncGenerator<ArchiveFile> {
  let buffered = Buffer.alloc(0);
  let name = "";
  let parts = 0;
  for await (const chunk of decryptChunks(file, secret)) {
    buffered = Buffer.concat([buffered, chunk]);
    while (buffered.length >= 5) {
      const end = 5 + buffered.readUInt32BE(1);
      if (end > PART_BYTES) throw notABackup();
      if (buffered.length < end) break;
      const [type, content] = [buffered[0], buffered.subarray(5, end)];
      buffered = buffered.subarray(end);
      if (type === RECORD.manifest) yield { name: MANIFEST_FILE, content };
      if (type === RECORD.fileName) name = content.toString();
      if (type === RECORD.data) yield { name: name === "store.snapshot" ? partName(parts++) : name, content };
    }
  }
}

async function* decryptChunks(file: FileHandle, secret: RecoveryPrivate): AsyncGenerator<Buffer> {
  const { size } = await file.stat();
  if (size <= HEADER_BYTES) throw truncated();
  const read = async (at: number, length: number): Promise<Buffer> =>
    (await file.read({ buffer: Buffer.alloc(Math.min(length, size - at)), position: at })).buffer;
  const header = await read(0, HEADER_BYTES);
  checkKeyId(header.toString("hex", 10, 18), secret);
  const ephemeral = header.subarray(18);
  const jwk = { kty: "OKP", crv: "X25519", x: ephemeral.toString("base64url") };
  const shared = diffieHellman({ privateKey: secret.key, publicKey: createPublicKey({ key: jwk, format: "jwk" }) });
  const salt = Buffer.concat([ephemeral, secret.public.raw]);
  const key = Buffer.from(hkdfSync("sha256", shared, salt, "trireme backup 1", 32));
  for (let index = 0, at = HEADER_BYTES; at < size; index++, at += SEALED_BYTES) {
    const sealed = await read(at, SEALED_BYTES);
    const isLast = at + SEALED_BYTES >= size;
    const nonce = Buffer.alloc(12);
    nonce.writeUInt32BE(index, 7);
    nonce[11] = Number(isLast);
    try {
      const decipher = createDecipheriv("aes-256-gcm", key, nonce, { authTagLength: TAG_BYTES });
      decipher.setAAD(header).setAuthTag(sealed.subarray(-TAG_BYTES));
      yield Buffer.concat([decipher.update(sealed.subarray(0, -TAG_BYTES)), decipher.final()]);
    } catch {
      throw isLast ? truncated() : damagedChunk(index * CHUNK_BYTES);
    }
  }
}
