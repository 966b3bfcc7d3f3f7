/** Encryption of backups in the age format (https://age-encryption.org/v1). */
import { TriremeError } from "@trireme/base";
import { Decrypter, Encrypter, Stanza } from "age-encryption";
import { cliError } from "../../shared/errors/problem.ts";
import { type RecoveryPrivate, type RecoveryPublic, checkKeyId } from "./recovery-key.ts";

/** The start of every age file. */
export const AGE_MAGIC = "age-encryption.org/";

/** Plaintext bytes per chunk, which are buffered in memory until authenticated. */
export const CHUNK_BYTES = 64 * 1024;

/** A header stanza with the recovery key's ID, for the error about a wrong key. age skips unknown stanzas. */
const KEY_ID_STANZA = "trireme-recovery-key";

/** The library buffers a header of any length. This limit includes what its streams read ahead. */
const MAX_HEADER_BYTES = 1024 * 1024;

export async function* encrypt(plain: AsyncIterable<Uint8Array>, to: RecoveryPublic): AsyncGenerator<Uint8Array> {
  const encrypter = new Encrypter();
  encrypter.addRecipient(to.recipient);
  encrypter.addRecipient({ wrapFileKey: () => [new Stanza([KEY_ID_STANZA, to.id], new Uint8Array())] });
  yield* await encrypter.encrypt(ReadableStream.from(plain));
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
  let plain: Awaited<ReturnType<typeof open>> | undefined;
  async function* input(): AsyncGenerator<Uint8Array> {
    let read = 0;
    for await (const piece of file) {
      if (plain === undefined && (read += piece.length) > MAX_HEADER_BYTES) throw new Error("the header is too long");
      yield piece;
    }
  }
  const open = () => decrypter.decrypt(ReadableStream.from(input()));
  let done = 0;
  try {
    plain = await open();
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

function isLastChunk(plain: { size(encrypted: number): number }, fileSize: number, offset: number): boolean {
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
