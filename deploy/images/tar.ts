import { buffer } from "node:stream/consumers";
import { type Header, pack } from "tar-stream";

/** One entry of a tar archive. `owner` is a user ID, by default 0. */
export type TarEntry =
  | {
      readonly type: "file";
      readonly path: string;
      readonly content: Uint8Array;
      readonly mode?: number;
      readonly owner?: number;
    }
  | { readonly type: "directory"; readonly path: string; readonly mode?: number; readonly owner?: number }
  | { readonly type: "symlink"; readonly path: string; readonly target: string };

/** Returns a tar archive as one buffer; see {@link tarChunks}. */
export function packTar(entries: Iterable<TarEntry>): Promise<Buffer> {
  return buffer(tarChunks(entries));
}

/**
 * Yields a tar archive in chunks; the content of a file is one chunk, and entries are requested one at a time. The
 * output is deterministic (fixed owners, time `mtime` in seconds), so an image's digest changes only with its content.
 */
export function tarChunks(entries: Iterable<TarEntry>, mtime = 0): AsyncIterable<Uint8Array> {
  const archive = pack();
  const addAll = async (): Promise<void> => {
    for (const entry of entries) {
      const header = { ...headerOf(entry), uname: "root", gname: "root", mtime: new Date(mtime * 1000) };
      await new Promise<void>((resolve, reject) => {
        const done = (error?: Error | null): void => (error ? reject(error) : resolve());
        if (entry.type === "file") archive.entry(header, entry.content, done);
        else archive.entry(header, done);
      });
    }
    archive.finalize();
  };
  addAll().catch((error: Error) => archive.destroy(error));
  return archive as AsyncIterable<Uint8Array>;
}

function headerOf(entry: TarEntry): Partial<Header> & { name: string } {
  const { type, path } = entry;
  if (type === "symlink") return { type, name: path, linkname: entry.target, mode: 0o777 };
  const uid = entry.owner ?? 0;
  if (type === "directory") return { type, name: path.replace(/\/?$/, "/"), mode: entry.mode ?? 0o755, uid };
  return { type, name: path, mode: entry.mode ?? 0o644, uid };
}
