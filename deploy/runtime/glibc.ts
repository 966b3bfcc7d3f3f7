/** Reads and lowers the version of glibc that a 64-bit little-endian ELF program needs. Pure. */

const SHT_DYNAMIC = 6;
const SHT_DYNSYM = 11;
const SHT_GNU_VERNEED = 0x6ffffffe;
const SHT_GNU_VERSYM = 0x6fffffff;
const DT_NEEDED = 1;
const C23_PREFIX = "__isoc23_";

interface Section {
  readonly bytes: Buffer;
  /** Returns a string of the section's string table. */
  readonly text: (offset: number) => string;
}

function sectionOf(program: Buffer, type: number): Section | undefined {
  if (program.toString("latin1", 0, 6) !== "\x7fELF\x02\x01") return undefined;
  const word = (at: number): number => Number(program.readBigUInt64LE(at));
  const headers = Array.from({ length: program.readUInt16LE(0x3c) }, (_, index) => word(0x28) + 64 * index);
  const header = headers.find((at) => program.readUInt32LE(at + 4) === type);
  if (header === undefined) return undefined;
  const strings = word(headers[program.readUInt32LE(header + 40)]! + 24);
  return {
    bytes: program.subarray(word(header + 24), word(header + 24) + word(header + 32)),
    text: (offset) => program.toString("latin1", strings + offset, program.indexOf(0, strings + offset)),
  };
}

function entriesOf({ bytes }: Section, size: number): Buffer[] {
  return Array.from({ length: bytes.length / size }, (_, index) => bytes.subarray(index * size, (index + 1) * size));
}

/** Returns the required versions of glibc, oldest first, each with its Elf64_Vernaux record. */
function glibcVersions(program: Buffer): { name: string; record: Buffer }[] {
  const section = sectionOf(program, SHT_GNU_VERNEED);
  if (section === undefined) return [];
  const chain = (at: number): number[] => {
    const next = section.bytes.readUInt32LE(at + 12);
    return next === 0 ? [at] : [at, ...chain(at + next)];
  };
  return chain(0)
    .flatMap((library) => chain(library + section.bytes.readUInt32LE(library + 8)))
    .map((at) => section.bytes.subarray(at, at + 16))
    .map((record) => ({ name: section.text(record.readUInt32LE(8)), record }))
    .filter(({ name }) => name.startsWith("GLIBC_"))
    .sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}

/** Returns the newest version of glibc and the other libraries that a program loads. A static program needs none. */
export function needsOf(program: Buffer): string[] {
  const dynamic = sectionOf(program, SHT_DYNAMIC);
  const libraries = (dynamic === undefined ? [] : entriesOf(dynamic, 16))
    .filter((entry) => entry.readUInt32LE(0) === DT_NEEDED)
    .map((entry) => dynamic!.text(entry.readUInt32LE(8)))
    .filter((name) => !/^(libc\.|ld-linux)/.test(name));
  const newest = glibcVersions(program).at(-1);
  return newest === undefined ? libraries : [newest.name, ...libraries];
}

/**
 * Makes a program import `strtol` in place of `__isoc23_strtol`, if it needs glibc 2.38 for nothing else. The headers of
 * that glibc substitute the latter, which differs only in accepting the prefix `0b`. Changes no code.
 */
export function importClassicStrtol(program: Buffer): void {
  const versions = glibcVersions(program);
  const newer = versions.find(({ name }) => name === "GLIBC_2.38")?.record;
  if (newer === undefined) return;
  const symbols = sectionOf(program, SHT_DYNSYM)!;
  const indexes = sectionOf(program, SHT_GNU_VERSYM)!;
  const [symbol, ...others] = entriesOf(symbols, 24).filter(
    (_, index) => indexes.bytes.readUInt16LE(2 * index) === newer.readUInt16LE(6),
  );
  if (symbol === undefined || others.length > 0) return;
  const name = symbol.readUInt32LE(0);
  if (symbols.text(name) !== `${C23_PREFIX}strtol`) return;
  symbol.writeUInt32LE(name + C23_PREFIX.length, 0);
  // The hash and the name of the oldest version, which has `strtol`.
  versions[0]!.record.copy(newer, 0, 0, 4);
  versions[0]!.record.copy(newer, 8, 8, 12);
}
