/** Reads an input as the archive of a volume, of an image and of a backup. */
import type { FileHandle } from "node:fs/promises";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import { unpackFiles } from "../../../services/cli/src/admin/backup/archive.ts";
import { indexTar } from "../../../services/cli/src/projects/images/tar-index.ts";
import { decode, encode } from "../../../services/cli/src/projects/volumes/entries.ts";
import { unlessRejected } from "../target.ts";

const BLOCK_BYTES = 512;
const CHECKSUM_OFFSET = 148;

const common = { path: "a", mode: 0o644, uid: 0, gid: 0, mtime: new Date(0) };
const archives = await Promise.all(
  [
    { ...common, type: "file", size: 1, content: [Buffer.from("a")] },
    { ...common, type: "directory", uid: 2 ** 30 },
    { ...common, type: "symlink", target: "ü" },
    { ...common, type: "link", target: "b" },
  ].map((entry) => buffer(encode(Readable.from([entry, entry])))),
);

export const seeds = [...archives, gzipSync(archives[0]!)];

export async function run(data: Buffer): Promise<void> {
  repairChecksums(data);
  const createReadStream = () => Readable.from([data]);
  await unlessRejected(() => buffer(encode(decode(createReadStream(), "input", () => {}))));
  await unlessRejected(() => indexTar({ createReadStream } as FileHandle));
  await unlessRejected(() => Readable.from(unpackFiles(createReadStream())).toArray());
}

/** Without this, the parser would reject nearly each mutated header. */
function repairChecksums(data: Buffer): void {
  for (let at = 0; at + BLOCK_BYTES <= data.length; at += BLOCK_BYTES) {
    const block = data.subarray(at, at + BLOCK_BYTES);
    if (!block.includes("ustar")) continue;
    const sum = block.fill(" ", CHECKSUM_OFFSET, CHECKSUM_OFFSET + 8).reduce((a, b) => a + b);
    block.write(sum.toString(8).padStart(6, "0"), CHECKSUM_OFFSET);
  }
}
