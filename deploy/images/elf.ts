import type { TarEntry } from "./tar.ts";

const PROGRAM_DYNAMIC = 2;
const PROGRAM_LOAD = 1;
const TAG_NEEDED = 1n;
const TAG_STRING_TABLE = 5n;

/** Returns the shared library dependencies of a 64-bit little-endian ELF file, or an empty list for any other file. */
export function neededLibraries(content: Uint8Array): string[] {
  const elf = Buffer.from(content.buffer, content.byteOffset, content.byteLength);
  if (elf.length < 64 || elf.readUInt32BE(0) !== 0x7f454c46 || elf[4] !== 2 || elf[5] !== 1) return [];
  const headers = Array.from({ length: elf.readUInt16LE(56) }, (_, i) => {
    const at = Number(elf.readBigUInt64LE(32)) + i * elf.readUInt16LE(54);
    return {
      type: elf.readUInt32LE(at),
      offset: elf.readBigUInt64LE(at + 8),
      address: elf.readBigUInt64LE(at + 16),
      size: elf.readBigUInt64LE(at + 32),
    };
  });
  const dynamic = headers.find((header) => header.type === PROGRAM_DYNAMIC);
  if (dynamic === undefined) return [];
  const names: bigint[] = [];
  let table = 0n;
  for (let at = dynamic.offset; at < dynamic.offset + dynamic.size; at += 16n) {
    const tag = elf.readBigUInt64LE(Number(at));
    const value = elf.readBigUInt64LE(Number(at) + 8);
    if (tag === TAG_NEEDED) names.push(value);
    if (tag === TAG_STRING_TABLE) table = value;
  }
  // DT_STRTAB holds a virtual address. Translate it to a file offset using the segment that contains it.
  const segment = headers.find((it) => it.type === PROGRAM_LOAD && table >= it.address && table < it.address + it.size);
  if (segment === undefined) return [];
  const start = Number(table - segment.address + segment.offset);
  return names.map((name) => {
    const from = start + Number(name);
    return elf.toString("utf8", from, elf.indexOf(0, from));
  });
}

/** A shared library dependency of the ELF file at `path`. */
export interface Need {
  readonly path: string;
  readonly library: string;
}

/** Returns the shared library dependencies of all given files. */
export function needsOf(files: readonly TarEntry[]): Need[] {
  return files.flatMap((file) =>
    file.type !== "file" ? [] : neededLibraries(file.content).map((library) => ({ path: file.path, library })),
  );
}

/** Returns the required libraries that no layer provides. Matches by file name only, ignoring the directory. */
export function unmetNeeds(layers: readonly { readonly paths: readonly string[]; readonly needs: readonly Need[] }[]) {
  const there = new Set(layers.flatMap(({ paths }) => paths.map((path) => path.slice(path.lastIndexOf("/") + 1))));
  return layers.flatMap(({ needs }) => needs.filter(({ library }) => !there.has(library)));
}
