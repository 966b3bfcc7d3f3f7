/** Encryption of backups in the age format (https://age-encryption.org/v1). */
import { createCipheriv, createPublicKey, diffieHellman, generateKeyPairSync, hkdfSync } from "node:crypto";
import { TriremeError } from "@trireme/base";
import { Decrypter, Encrypter, type ReadableStreamWithSize, Stanza } from "age-encryption";
import { cliError } from "../../shared/errors/problem.ts";
import { type RecoveryPrivate, type RecoveryPublic, checkKeyId } from "./recovery-key.ts";

/** The start of every age file. */
export const AGE_MAGIC = "age-encryption.org/";

/** Plaintext bytes per chunk, which are buffered in memory until authenticated. */
export const CHUNK_BYTES = 64 * 1024;

/** A header stanza with the recovery key's ID, for the error about a wrong key. age skips unknown stanzas. */
const KEY_ID_STANZA = "trireme-recovery-key";

export async function* encrypt(plain: AsyncIterable<Uint8Array>, to: RecoveryPublic): AsyncGenerator<Uint8Array> {
  const encrypter = new Encrypter();
  // One recipient returns both stanzas. The library takes a recipient with only an unknown stanza for a post-quantum
  // one, and refuses to combine that with X25519.
  encrypter.addRecipient({
    wrapFileKey: (fileKey) => [x25519Stanza(fileKey, to.raw), new Stanza([KEY_ID_STANZA, to.id], new Uint8Array())],
  });
  yield* await encrypter.encrypt(ReadableStream.from(plain));
}

/**
 * Encrypts the key of a file for a raw public key. The library does not export its own implementation.
 * Source: https://c2sp.org/age, section "X25519 recipient stanza".
 */
function x25519Stanza(fileKey: Uint8Array, recipient: Buffer): Stanza {
  const ephemeral = generateKeyPairSync("x25519");
  const share = ephemeral.publicKey.export({ format: "raw-public" });
  const publicKey = createPublicKey({ key: recipient, format: "raw-public", asymmetricKeyType: "x25519" });
  // OpenSSL throws if the secret is all zeros, as the format requires.
  const secret = diffieHellman({ privateKey: ephemeral.privateKey, publicKey });
  const wrapKey = hkdfSync("sha256", secret, Buffer.concat([share, recipient]), "age-encryption.org/v1/X25519", 32);
  // The nonce can be fixed, since each key is used once.
  const cipher = createCipheriv("chacha20-poly1305", Buffer.from(wrapKey), Buffer.alloc(12));
  const body = Buffer.concat([cipher.update(fileKey), cipher.final(), cipher.getAuthTag()]);
  return new Stanza(["X25519", share.toString("base64").replace("=", "")], body);
}

/**
 * Decrypts a file of `size` bytes. Yields only authenticated plaintext, which is complete only if the generator
 * returns. Throws Invalid for a damaged file, and Forbidden for the wrong recovery key.
 */
export async function* decrypt(
  file: AsyncIterable<Uint8Array>,
  size: number,
  secret: RecoveryPrivate,
): AsyncGenerator<Uint8Array> {
  const decrypter = new Decrypter();
  decrypter.addIdentity(secret.identity);
  // Called only if the first identity does not match.
  decrypter.addIdentity({
    unwrapFileKey: (stanzas: Stanza[]) => {
      for (const { args } of stanzas) if (args[0] === KEY_ID_STANZA) checkKeyId(args[1] ?? "", secret);
      return null;
    },
  });
  let plain: ReadableStreamWithSize | undefined;
  let done = 0;
  try {
    plain = await decrypter.decrypt(ReadableStream.from(file));
    for await (const chunk of plain) {
      done += chunk.length;
      yield chunk;
    }
  } catch (cause) {
    // The library's errors have no code, unlike ours and those of the file system.
    if (cause instanceof TriremeError || (cause instanceof Error && "syscall" in cause)) throw cause;
    if (plain === undefined) throw damaged("its header is invalid or truncated");
    throw isLastChunk(plain, size, done) ? truncated() : damagedChunk(done);
  }
}

function isLastChunk(plain: ReadableStreamWithSize, fileSize: number, offset: number): boolean {
  try {
    return plain.size(fileSize) - offset <= CHUNK_BYTES;
  } catch {
    return true; // No complete file has this size.
  }
}

/** `offset` is the position of the chunk in the plaintext. */
export function damagedChunk(offset: number): TriremeError {
  return damaged(`authentication failed after ${offset} bytes`);
}

export function truncated(): TriremeError {
  return cliError("invalid-backup", "the backup is truncated, or damaged at its end", { fix: "use another copy" });
}

function damaged(problem: string): TriremeError {
  return cliError("invalid-backup", `the backup is damaged: ${problem}`, { fix: "use another copy" });
}
