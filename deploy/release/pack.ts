// Deterministic archives: the same entries and time give the same bytes.
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { digestOf } from "../images/image.ts";
import { type TarEntry, tarChunks } from "../images/tar.ts";

/** Executable files from this size on are compressed once and cached. They are the pinned programs. */
const CACHED_BYTES = 1024 * 1024;

export type FileEntry = Extract<TarEntry, { type: "file" }>;

export function fileEntry(path: string, content: string | Uint8Array, mode = 0o644): FileEntry {
  return { type: "file", path, content: typeof content === "string" ? Buffer.from(content) : content, mode };
}

/** Moves entries into a folder. */
export function below<T extends TarEntry>(folder: string, entries: readonly T[]): T[] {
  return entries.map((entry) => ({ ...entry, path: `${folder}/${entry.path}` }));
}

/** Inserts an entry for each folder before its first use. dpkg does not create missing folders. */
export function withFolders(entries: readonly TarEntry[]): TarEntry[] {
  const seen = new Set<string>();
  return entries.flatMap((entry) => {
    const parts = entry.path.split("/").slice(0, -1);
    const folders = parts.map((_, at) => parts.slice(0, at + 1).join("/")).filter((path) => !seen.has(path));
    for (const path of folders) seen.add(path);
    return [...folders.map((path): TarEntry => ({ type: "directory", path })), entry];
  });
}

/** Returns a .tar.gz. A large program is a gzip member of its own (RFC 1952, 2.2), which is kept in `cache`. */
export async function packTarGz(entries: readonly TarEntry[], mtime: number, cache: string): Promise<Buffer> {
  const programs = new Set(entries.flatMap((one) => (one.type === "file" && one.mode === 0o755 ? [one.content] : [])));
  const members: Buffer[] = [];
  let pending: Uint8Array[] = [];
  for await (const chunk of tarChunks(entries, mtime)) {
    if (chunk.length < CACHED_BYTES || !programs.has(chunk)) pending.push(chunk);
    else {
      members.push(gzipSync(Buffer.concat(pending)), gzipCached(chunk, cache));
      pending = [];
    }
  }
  return Buffer.concat([...members, gzipSync(Buffer.concat(pending))]);
}

function gzipCached(content: Uint8Array, cache: string): Buffer {
  const path = join(cache, `${sha256(content)}-${process.versions.zlib}.gz`);
  if (!existsSync(path)) writeAtomically(path, gzipSync(content));
  return readFileSync(path);
}

/** Returns an `ar` archive, the outer format of a .deb; see deb(5). */
export function packAr(members: readonly FileEntry[], mtime: number): Buffer {
  const chunks = members.flatMap(({ path, content }) => {
    const fields = [path.padEnd(16), `${mtime}`.padEnd(12), "0".padEnd(6), "0".padEnd(6), "100644".padEnd(8)];
    const header = `${fields.join("")}${`${content.length}`.padEnd(10)}\`\n`;
    return [Buffer.from(header), content, Buffer.from(content.length % 2 === 1 ? "\n" : "")];
  });
  return Buffer.concat([Buffer.from("!<arch>\n"), ...chunks]);
}

const digests = new WeakMap<Uint8Array, string>();

/** Returns the digest in hexadecimal. It is computed once for each buffer. */
export function sha256(content: Uint8Array): string {
  if (!digests.has(content)) digests.set(content, digestOf(content).slice("sha256:".length));
  return digests.get(content)!;
}

export function writeAtomically(path: string, content: Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(`${path}.${process.pid}`, content);
  renameSync(`${path}.${process.pid}`, path);
}
