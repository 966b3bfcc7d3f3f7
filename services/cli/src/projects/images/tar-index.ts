import type { FileHandle } from "node:fs/promises";
import { join, normalize } from "node:path";
import type { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { Header } from "tar-stream";
import { cliError } from "../../shared/errors/problem.ts";
import { extractTar } from "../../shared/tar.ts";

const READ_BYTES = 1024 * 1024;

/** A file in a tar archive. */
export interface TarFile {
  readonly offset: number;
  readonly size: number;
}

/**
 * Returns the position of each file in an uncompressed tar archive, by normalized path. Links resolve to their target.
 */
export async function indexTar(archive: FileHandle): Promise<ReadonlyMap<string, TarFile>> {
  const files = new Map<string, TarFile>();
  const links = new Map<string, string>();
  const entries = extractTar();
  entries.on("entry", (header, content, next) => {
    const { type, size, linkname, byteOffset } = header as Header & { byteOffset: number };
    const path = normalize(header.name);
    // Hard link targets are relative to the archive root, symlink targets to the link's directory.
    if (type === "link") links.set(path, normalize(linkname ?? ""));
    else if (type === "symlink") links.set(path, join(path, "..", linkname ?? ""));
    else if (type === "file") files.set(path, { offset: byteOffset, size });
    // The stream of a folder never ends if its header has a size.
    if (type === "directory") next();
    else content.on("end", () => next()).resume();
  });
  try {
    const input = archive.createReadStream({ start: 0, autoClose: false, highWaterMark: READ_BYTES });
    await pipeline(input, entries as unknown as Writable);
  } catch (cause) {
    if (cause instanceof Error && "syscall" in cause) throw cause;
    const problem = files.size === 0 ? "the file is not a tar archive" : "the archive is truncated or damaged";
    throw cliError("invalid-archive", problem, { cause });
  }
  for (const [path, target] of links) {
    const file = files.get(target);
    if (file !== undefined) files.set(path, file);
  }
  return files;
}

/** Reads up to `size` bytes. Returns fewer only at the end of the file. */
export async function readAt(file: FileHandle, offset: number, size: number): Promise<Buffer> {
  const buffer = Buffer.alloc(size);
  let done = 0;
  while (done < size) {
    const { bytesRead } = await file.read(buffer, done, size - done, offset + done);
    if (bytesRead === 0) break;
    done += bytesRead;
  }
  return buffer.subarray(0, done);
}
