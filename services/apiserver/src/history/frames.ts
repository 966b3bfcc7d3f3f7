/**
 * The format of segment files. A file is a sequence of frames, each with the records of one append.
 *
 *   0   CRC-32 of the rest of the frame                   4
 *   4   the numbers of `HEADER`                       8 x 6
 *   52  the rows, one line of JSON each                   n
 *       the objects of each row, one line each            m
 *
 * Rows and objects are compressed and encrypted separately, so that a search does not decrypt objects.
 */
import { promisify } from "node:util";
import { brotliCompress, brotliCompressSync, brotliDecompressSync, constants, crc32 } from "node:zlib";
import { isCompressible } from "../storage/compressible.ts";
import type { DataKeys } from "./data-keys.ts";
import { type HistoryRecord, type NewRecord, type Part, type Row, lengthOf } from "./records.ts";

/** Describes the records of a frame or a segment. */
export interface Extent {
  readonly count: number;
  /** Size of the records before compression. */
  readonly characters: number;
  readonly minRevision: number;
  readonly maxRevision: number;
  readonly minTime: number;
  readonly maxTime: number;
}

export interface Frame extends Extent {
  readonly bytes: number;
  readonly rows: Buffer;
  readonly objects: Buffer;
}

export const EMPTY: Extent = {
  count: 0,
  characters: 0,
  minRevision: Infinity,
  maxRevision: 0,
  minTime: Infinity,
  maxTime: 0,
};

const HEADER = ["rows", "objects", "count", "characters", "minRevision", "maxRevision", "minTime", "maxTime"] as const;
const CRC_BYTES = 4;
const NUMBER_BYTES = 6;
const HEADER_BYTES = CRC_BYTES + HEADER.length * NUMBER_BYTES;

/** Shorter texts are not compressed. Compressed ones start with a byte that JSON cannot contain. */
const MIN_COMPRESSED_BYTES = 1024;
const COMPRESSED = Buffer.of(1);

/** Unlike gzip's, Brotli's window covers both versions of a large text. Quality 1 compresses about 300 MB/s. */
const BROTLI = { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } };
const compress = promisify(brotliCompress);

/** Shorter texts take about a millisecond to compress, which costs less than passing them to the thread pool. */
const MIN_POOLED_BYTES = 256 * 1024;

export function union(a: Extent, b: Extent): Extent {
  return {
    count: a.count + b.count,
    characters: a.characters + b.characters,
    minRevision: Math.min(a.minRevision, b.minRevision),
    maxRevision: Math.max(a.maxRevision, b.maxRevision),
    minTime: Math.min(a.minTime, b.minTime),
    maxTime: Math.max(a.maxTime, b.maxTime),
  };
}

export async function encodeFrame(
  records: readonly NewRecord[],
  keys: DataKeys,
): Promise<{ readonly frame: readonly Buffer[]; readonly extent: Extent }> {
  const rowText = [records.map(({ row }) => JSON.stringify(row)).join("\n")];
  const objectText = records.flatMap(({ objects }) => ["\n" as Part].concat(objects)).slice(1);
  const [rows, objects] = await Promise.all([seal(rowText, keys), seal(objectText, keys)]);
  const revisions = records.map(({ row }) => row.entry.revision);
  const times = records.map(({ row }) => row.entry.time);
  const extent: Extent = {
    count: records.length,
    characters: lengthOf(rowText) + lengthOf(objectText),
    minRevision: Math.min(...revisions),
    maxRevision: Math.max(...revisions),
    minTime: Math.min(...times),
    maxTime: Math.max(...times),
  };
  const header = { ...extent, rows: lengthOf(rows), objects: lengthOf(objects) };
  const head = Buffer.alloc(HEADER_BYTES);
  for (const [i, name] of HEADER.entries()) head.writeUIntBE(header[name], CRC_BYTES + i * NUMBER_BYTES, NUMBER_BYTES);
  // zlib restarts the checksum at a null pointer, which an empty buffer may have.
  const body = [...rows, ...objects].filter(({ length }) => length > 0);
  head.writeUInt32BE(body.reduce((crc, part) => crc32(part, crc), crc32(head.subarray(CRC_BYTES))));
  return { frame: [head, ...body], extent };
}

/** Yields the frames up to the first one that is incomplete or damaged. */
export function* framesOf(data: Buffer): Generator<Frame> {
  for (let rest = data; rest.length >= HEADER_BYTES;) {
    const header = {} as Record<(typeof HEADER)[number], number>;
    for (const [i, name] of HEADER.entries())
      header[name] = rest.readUIntBE(CRC_BYTES + i * NUMBER_BYTES, NUMBER_BYTES);
    const objectsAt = HEADER_BYTES + header.rows;
    const bytes = objectsAt + header.objects;
    if (bytes > rest.length || crc32(rest.subarray(CRC_BYTES, bytes)) !== rest.readUInt32BE()) return;
    yield { ...header, bytes, rows: rest.subarray(HEADER_BYTES, objectsAt), objects: rest.subarray(objectsAt, bytes) };
    rest = rest.subarray(bytes);
  }
}

/** Returns the rows of a frame, and the length of their JSON. */
export function decodeRows({ rows }: Frame, keys: DataKeys): { readonly rows: Row[]; readonly characters: number } {
  const text = unseal(rows, keys);
  return { rows: text.split("\n").map((line) => JSON.parse(line) as Row), characters: text.length };
}

export function decodeRecords(frame: Frame, keys: DataKeys): HistoryRecord[] {
  const objects = unseal(frame.objects, keys).split("\n");
  return decodeRows(frame, keys).rows.map((row, i) => ({ row, objects: objects[i]! }));
}

async function seal(text: readonly Part[], keys: DataKeys): Promise<Buffer[]> {
  const parts = text.map((part) => (typeof part === "string" ? Buffer.from(part) : part));
  const bytes = lengthOf(parts);
  const isShort = bytes < MIN_POOLED_BYTES;
  if (!isShort && lengthOf(parts.filter(isCompressible)) < bytes / 4) return keys.encrypt(parts);
  const plain = Buffer.concat(parts, bytes);
  if (bytes < MIN_COMPRESSED_BYTES) return keys.encrypt([plain]);
  return keys.encrypt([COMPRESSED, isShort ? brotliCompressSync(plain, BROTLI) : await compress(plain, BROTLI)]);
}

function unseal(sealed: Buffer, keys: DataKeys): string {
  const plain = keys.decrypt(sealed);
  return (plain[0] === COMPRESSED[0] ? brotliDecompressSync(plain.subarray(1)) : plain).toString();
}
