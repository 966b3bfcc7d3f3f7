import { Readable, type Writable, pipeline } from "node:stream";
import { buffer } from "node:stream/consumers";
import { TriremeError } from "@trireme/base";
import { pack } from "tar-stream";
import { cliError } from "../../shared/errors/problem.ts";
import { extractTar } from "../../shared/tar.ts";

/*
 * The decrypted content of a backup is a tar archive:
 *
 *   manifest.json
 *   shared/NAME ...    the key files that all servers share
 *   store/000000 ...   the store's snapshot
 *
 * The snapshot is in parts, because a tar header holds the size of its file, and that of the snapshot is unknown until
 * its end. Buffering it in a file would leave it unencrypted next to the backup.
 */
export const MANIFEST_FILE = "manifest.json";
export const SHARED_PREFIX = "shared/";

/** The size of a part of the snapshot, and the limit for any file. */
export const PART_BYTES = 4 * 1024 * 1024;

/** Describes a backup. */
export interface Manifest {
  readonly format: 1;
  readonly cluster: string;
  /** Creation time in RFC 3339 format. */
  readonly createdAt: string;
  /** The store's revision. Every write acknowledged before the backup is included. */
  readonly revision: number;
  /** The cluster's shape, address ranges and servers. */
  readonly facts: Readonly<Record<string, unknown>>;
}

export interface ArchiveFile {
  readonly name: string;
  readonly content: Buffer;
}

export function partName(index: number): string {
  return `store/${String(index).padStart(6, "0")}`;
}

/** Returns the files of a backup. `shared` has the key files in base64, by name. */
export async function* backupFiles(
  manifest: Manifest,
  shared: Readonly<Record<string, string>>,
  snapshot: AsyncIterable<Uint8Array>,
): AsyncGenerator<ArchiveFile> {
  yield { name: MANIFEST_FILE, content: Buffer.from(`${JSON.stringify(manifest)}\n`) };
  for (const [name, base64] of Object.entries(shared)) {
    yield { name: SHARED_PREFIX + name, content: Buffer.from(base64, "base64") };
  }
  let index = 0;
  let pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of snapshot) {
    pieces.push(piece);
    for (bytes += piece.length; bytes > PART_BYTES; bytes -= PART_BYTES) {
      const all = Buffer.concat(pieces);
      pieces = [all.subarray(PART_BYTES)];
      yield { name: partName(index++), content: all.subarray(0, PART_BYTES) };
    }
  }
  yield { name: partName(index), content: Buffer.concat(pieces) };
}

/** Streams a tar archive. Requests the next file only when the reader has caught up. */
export async function* packFiles(files: AsyncIterable<ArchiveFile>): AsyncGenerator<Uint8Array> {
  const archive = pack();
  const output = archive as unknown as Readable;
  const addAll = async (): Promise<void> => {
    for await (const { name, content } of files) {
      await new Promise<void>((resolve, reject) => {
        archive.entry({ name, mode: 0o600 }, content, (error) => (error ? reject(error) : resolve()));
      });
    }
    archive.finalize();
  };
  addAll().catch((error: Error) => output.destroy(error));
  yield* output;
}

/** Reads the files of a tar archive. Returns only after the end of `input`, so that no error of it is missed. */
export async function* unpackFiles(input: AsyncIterable<Uint8Array>): AsyncGenerator<ArchiveFile> {
  const entries = extractTar();
  // The pipeline destroys `entries` with the error, which the loop then throws.
  pipeline(Readable.from(input), entries as unknown as Writable, () => {});
  try {
    for await (const entry of entries) {
      const { name, type, size } = entry.header;
      if (type !== "file" || size > PART_BYTES) throw unsupported(`unexpected ${type} "${name}" of ${size} bytes`);
      yield { name, content: await buffer(entry as unknown as Readable) };
    }
  } catch (cause) {
    if (cause instanceof TriremeError || (cause instanceof Error && "syscall" in cause)) throw cause;
    throw notABackup();
  }
}

export function notABackup(): TriremeError {
  return cliError("invalid-backup", "the file is not a backup written by tri cluster backup");
}

export function unsupported(problem: string): TriremeError {
  return cliError("invalid-backup", `the backup was written by another release: ${problem}`, {
    fix: "restore it with the release that made it",
  });
}
