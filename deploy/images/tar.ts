/** One entry of a tar archive. */
export type TarEntry =
  | { readonly type: "file"; readonly path: string; readonly content: Uint8Array; readonly mode?: number }
  | { readonly type: "directory"; readonly path: string; readonly mode?: number }
  | { readonly type: "symlink"; readonly path: string; readonly target: string };

const BLOCK = 512;
const TYPE_FLAGS = { file: "0", symlink: "2", directory: "5" } as const;

/** Returns a ustar archive as one buffer; see {@link tarChunks}. */
export function packTar(entries: Iterable<TarEntry>): Buffer {
  return Buffer.concat([...tarChunks(entries)]);
}

/**
 * Yields a ustar archive in chunks; only the current entry is in memory. The output is deterministic (owner root, time
 * `mtime` in seconds), so that an image's digest changes only with its content.
 */
export function* tarChunks(entries: Iterable<TarEntry>, mtime = 0): Generator<Uint8Array> {
  for (const entry of entries) {
    const content = entry.type === "file" ? entry.content : Buffer.alloc(0);
    yield header(entry, content.length, mtime);
    yield content;
    yield Buffer.alloc(padding(content.length));
  }
  // Two empty blocks mark the end of the archive.
  yield Buffer.alloc(2 * BLOCK);
}

function padding(size: number): number {
  return (BLOCK - (size % BLOCK)) % BLOCK;
}

function header(entry: TarEntry, size: number, mtime: number): Buffer {
  const block = Buffer.alloc(BLOCK);
  const path = entry.type === "directory" ? `${entry.path.replace(/\/$/, "")}/` : entry.path;
  const [prefix, name] = splitPath(path);
  put(block, 0, 100, name, "path");
  put(block, 345, 155, prefix, "path");
  const mode = entry.type === "symlink" ? 0o777 : (entry.mode ?? (entry.type === "directory" ? 0o755 : 0o644));
  putOctal(block, 100, 8, mode);
  putOctal(block, 108, 8, 0);
  putOctal(block, 116, 8, 0);
  putOctal(block, 124, 12, size);
  putOctal(block, 136, 12, mtime);
  block.write(TYPE_FLAGS[entry.type], 156);
  if (entry.type === "symlink") put(block, 157, 100, entry.target, "link target");
  block.write("ustar\0", 257);
  block.write("00", 263);
  block.write("root", 265);
  block.write("root", 297);
  // The checksum field is filled with spaces while the checksum is computed.
  block.write("        ", 148);
  let sum = 0;
  for (const byte of block) sum += byte;
  block.write(`${sum.toString(8).padStart(6, "0")}\0 `, 148);
  return block;
}

/** Splits a path into the ustar `prefix` and `name` fields. The prefix is empty if the whole path fits in `name`. */
function splitPath(path: string): [string, string] {
  if (Buffer.byteLength(path) <= 100) return ["", path];
  for (let slash = path.indexOf("/"); slash > 0 && slash < path.length - 1; slash = path.indexOf("/", slash + 1)) {
    const rest = path.slice(slash + 1);
    if (Buffer.byteLength(rest) <= 100) return [path.slice(0, slash), rest];
  }
  return ["", path];
}

function put(block: Buffer, offset: number, length: number, text: string, what: string): void {
  const bytes = Buffer.from(text);
  if (bytes.length > length) throw new Error(`${what} "${text}" exceeds the ${length} bytes of its ustar header field`);
  bytes.copy(block, offset);
}

function putOctal(block: Buffer, offset: number, length: number, value: number): void {
  block.write(`${value.toString(8).padStart(length - 1, "0")}\0`, offset);
}
