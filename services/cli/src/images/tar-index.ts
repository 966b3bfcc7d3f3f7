import type { FileHandle } from "node:fs/promises";
import { join, normalize } from "node:path";
import { cliError } from "../errors/problem.ts";

const BLOCK = 512;

/** Maximum size of an extended header, in bytes. */
const MAX_EXTENSION = 1024 * 1024;

/** A file in a tar archive. */
export interface TarFile {
  readonly offset: number;
  readonly size: number;
}

/** Attributes of an entry that do not fit into its header. */
interface Extension {
  readonly path?: string;
  readonly linkpath?: string;
  readonly size?: string;
}

/**
 * Returns the position of each file in an uncompressed tar archive, by normalized path. Links resolve to their target.
 */
export async function indexTar(archive: FileHandle): Promise<ReadonlyMap<string, TarFile>> {
  const files = new Map<string, TarFile>();
  const links = new Map<string, string>();
  let extension: Extension = {};
  for (let at = 0; ;) {
    const header = await readAt(archive, at, BLOCK);
    if (header.length < BLOCK || header[0] === 0) break;
    if (textOf(header, 257, 5) !== "ustar") throw cliError("invalid-archive", "the file is not a tar archive");
    const type = textOf(header, 156, 1);
    const size = Number(extension.size ?? sizeOf(header));
    const offset = at + BLOCK;
    at = offset + Math.ceil(size / BLOCK) * BLOCK;
    if (type === "x" || type === "L" || type === "K") {
      if (size > MAX_EXTENSION) throw cliError("invalid-archive", "the tar archive has an oversized header");
      extension = { ...extension, ...parseExtension(type, await readAt(archive, offset, size)) };
      continue;
    }
    const prefix = textOf(header, 345, 155);
    const path = normalize(extension.path ?? join(prefix, textOf(header, 0, 100)));
    const target = extension.linkpath ?? textOf(header, 157, 100);
    // Hard link targets are relative to the archive root, symlink targets to the link's directory.
    if (type === "1") links.set(path, normalize(target));
    else if (type === "2") links.set(path, join(path, "..", target));
    else if (type === "0" || type === "") files.set(path, { offset, size });
    extension = {};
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

/** Parses a PAX extended header (`x`) or a GNU long name (`L`, `K`). */
function parseExtension(type: string, data: Buffer): Extension {
  if (type !== "x") return { [type === "L" ? "path" : "linkpath"]: textOf(data, 0, data.length) };
  const entries: [string, string][] = [];
  for (let at = 0; at < data.length;) {
    // Each record is `LENGTH KEY=VALUE\n`, where LENGTH counts the whole record.
    const length = Number.parseInt(data.toString("latin1", at, at + 20), 10);
    if (!(length > 0)) break;
    const [, key = "", value = ""] = /^\d+ ([^=]+)=(.*)\n$/s.exec(data.toString("utf8", at, at + length)) ?? [];
    entries.push([key, value]);
    at += length;
  }
  return Object.fromEntries(entries.filter(([key]) => ["path", "linkpath", "size"].includes(key)));
}

function textOf(data: Buffer, offset: number, length: number): string {
  const field = data.subarray(offset, offset + length);
  const end = field.indexOf(0);
  return field.toString("utf8", 0, end === -1 ? length : end);
}

/** Parses the size field. Sizes of 8 GiB or more use base-256 encoding, marked by the high bit. */
function sizeOf(header: Buffer): number {
  if ((header[124]! & 0x80) !== 0) return Number(header.readBigUInt64BE(128));
  return Number.parseInt(textOf(header, 124, 12).trim() || "0", 8);
}
