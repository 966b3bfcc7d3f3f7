/** The content of a volume as a stream of entries, and its encoding as a tar archive. */
import { type Duplex, Readable, type Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { TriremeError, errorFrom } from "@trireme/base";
import { type Header, pack } from "tar-stream";
import { cliError } from "../../shared/errors/problem.ts";
import { extractTar, namesOf } from "../../shared/tar.ts";

export interface Entry {
  /** Relative to the root folder, whose path is "". Has no "." or ".." components. */
  readonly path: string;
  readonly type: "file" | "directory" | "symlink" | "link" | "fifo";
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly mtime: Date;
  /** The text of a symbolic link, or the `path` of an earlier file for a hard link. */
  readonly target?: string;
  readonly size?: number;
  /** The content of a file. It must be read before the next entry. */
  readonly content?: AsyncIterable<Buffer>;
}

export type Entries = AsyncIterable<Entry>;
export type Warn = (text: string) => void;

/** The largest user or group id in a header of tar-stream. Larger ones are PAX records, which busybox ignores. */
export const MAX_HEADER_ID = 0o777_777;
const BLOCK_BYTES = 512;
/** Bounds the headers that wait for the reader. tar-stream applies back-pressure only to the content of files. */
const MAX_BUFFERED_BYTES = 1024 * 1024;
/** Small pieces are joined, because each chunk becomes a WebSocket message. */
const MIN_CHUNK_BYTES = 32 * 1024;
/** Keeps tar-stream from replacing the mode 0 by a default. Not written. */
const MODE_IS_SET = 0o10_000;

/** Encodes entries as a tar archive in which the root folder is named `root`. */
export async function* encode(entries: Entries, root = "."): AsyncGenerator<Buffer> {
  const archive = pack();
  const output = archive as unknown as Readable;
  let buffered = 0;
  let onRead = (): void => {};
  const produce = async (): Promise<void> => {
    for await (const { path, type, mode, uid, gid, mtime, target = "", size = 0, content } of entries) {
      const name = `${root}/${path}`;
      const linkname = type === "link" ? `${root}/${target}` : target;
      const pax = Math.max(uid, gid) > MAX_HEADER_ID ? { uid: `${uid}`, gid: `${gid}` } : null;
      const sink = archive.entry({ name, type, mode: mode | MODE_IS_SET, uid, gid, mtime, linkname, size, pax });
      buffered = Math.max(buffered, 0) + BLOCK_BYTES + size;
      if (type === "file") await pipeline(content ?? [], sink as unknown as Writable);
      // The reader of the archive receives the error.
      else sink.on("error", () => {});
      while (buffered > MAX_BUFFERED_BYTES && !output.destroyed) await new Promise<void>((wake) => (onRead = wake));
    }
    archive.finalize();
  };
  const produced = produce().then(
    () => undefined,
    (error: Error) => {
      output.destroy(error);
      return error;
    },
  );
  let pieces: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const piece of output as AsyncIterable<Buffer>) {
      buffered -= piece.length;
      onRead();
      pieces.push(piece);
      if ((bytes += piece.length) < MIN_CHUNK_BYTES) continue;
      yield Buffer.concat(pieces);
      pieces = [];
      bytes = 0;
    }
    yield Buffer.concat(pieces);
  } catch (thrown) {
    onRead();
    throw (await produced) ?? thrown;
  } finally {
    output.destroy();
    onRead();
  }
}

/**
 * Decodes an untrusted tar archive, which may be compressed with gzip. Throws if it is truncated, or if an entry is
 * outside of the folder `root` or has a name that is not UTF-8. `place` names the archive in errors.
 */
export async function* decode(input: AsyncIterable<Buffer>, place: string, warn: Warn, root = "."): Entries {
  const invalid = (reason: string, cause?: unknown): Error =>
    cliError("invalid-archive", `cannot read the archive: ${reason}`, {
      place,
      cause,
      fix: "use a complete tar archive, plain or compressed with gzip: tar -czf FILE -C FOLDER .",
    });
  const explained = (thrown: unknown): unknown =>
    thrown instanceof TriremeError ? thrown : invalid(errorFrom(thrown).message, thrown);
  const pathOf = (name: string): string => {
    const parts = name.split("/").filter((part) => part !== "" && part !== ".");
    const isInside = !name.startsWith("/") && !parts.includes("..") && (root === "." || parts.shift() === root);
    if (isInside && !name.includes("\0")) return parts.join("/");
    throw invalid(`${JSON.stringify(name)} is outside of its root folder`);
  };
  let received = 0;
  let lastEnd = 0;
  async function* counted(): AsyncGenerator<Buffer> {
    for await (const chunk of decompressed(input)) {
      received += chunk.length;
      yield chunk;
    }
  }
  async function* contentOf(item: Readable): AsyncGenerator<Buffer> {
    try {
      yield* item;
    } catch (thrown) {
      throw explained(thrown);
    }
  }
  const items = extractTar() as unknown as Duplex;
  const source = Readable.from(counted(), { objectMode: false });
  source.on("error", (error) => items.destroy(error)).pipe(items);
  try {
    for await (const item of items as AsyncIterable<Readable & { header: Header & { byteOffset: number } }>) {
      const { type, mode, mtime, size, byteOffset } = item.header;
      const { name, linkname } = namesOf(item.header);
      const pax = (item.header.pax ?? {}) as Record<string, string | undefined>;
      const uid = Number(pax["uid"] ?? item.header.uid);
      const gid = Number(pax["gid"] ?? item.header.gid);
      const entry = { path: pathOf(name), mode: mode & 0o7777, uid, gid, mtime };
      lastEnd = byteOffset + Math.ceil(size / BLOCK_BYTES) * BLOCK_BYTES;
      if (![uid, gid, mtime.getTime()].every(Number.isSafeInteger) || (entry.path === "" && type !== "directory"))
        throw invalid(`the header of ${JSON.stringify(name)} is malformed`);
      if (type === null || Object.keys(pax).some((key) => key.startsWith("GNU.sparse")))
        throw invalid(`${JSON.stringify(name)} is a sparse file or has an unknown type`);
      if (type === "file" || type === "contiguous-file")
        yield { ...entry, type: "file", size, content: contentOf(item) };
      else if (type === "link") yield { ...entry, type, target: pathOf(linkname) };
      else if (type === "symlink" && linkname) yield { ...entry, type, target: linkname };
      else if (type === "directory" || type === "fifo") yield { ...entry, type };
      else warn(`skipped ${type} ${entry.path}`);
      item.resume();
    }
  } catch (thrown) {
    throw explained(thrown);
  } finally {
    source.destroy();
  }
  // Only the empty block at the end distinguishes a complete archive from one that was cut between two entries.
  if (received < lastEnd + BLOCK_BYTES) throw invalid("it is truncated");
}

async function* decompressed(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const chunks = input[Symbol.asyncIterator]();
  const first = await chunks.next();
  if (first.done) return;
  async function* all(head: Buffer): AsyncGenerator<Buffer> {
    yield head;
    yield* { [Symbol.asyncIterator]: () => chunks };
  }
  if (first.value[0] !== 0x1f) return yield* all(first.value);
  const gunzip = createGunzip();
  // An error also destroys `gunzip`, whose reader throws it.
  pipeline(all(first.value), gunzip).catch(() => undefined);
  yield* gunzip;
}

/** Reports the size of each chunk of content as it is read. */
export async function* metered(entries: Entries, onBytes: (bytes: number) => void): Entries {
  async function* count(content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of content) {
      onBytes(chunk.length);
      yield chunk;
    }
  }
  for await (const entry of entries) yield entry.content ? { ...entry, content: count(entry.content) } : entry;
}
