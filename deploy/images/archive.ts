import { closeSync, openSync, renameSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { type Image, archiveChunks, imageDigest } from "./image.ts";

/**
 * Writes images to one archive, `DIR/images.tar`, and their names and manifest digests to `DIR/images.txt`. Each file
 * is replaced atomically, the archive last.
 */
export function writeImages(dir: string, images: readonly Image[], arch: string): void {
  const archive = join(dir, "images.tar");
  const list = join(dir, "images.txt");
  const file = openSync(`${archive}.new`, "w");
  try {
    for (const chunk of archiveChunks(images, arch)) writeFully(file, chunk);
  } finally {
    closeSync(file);
  }
  writeFileSync(`${list}.new`, images.map((image) => `${image.name} ${imageDigest(image, arch)}\n`).join(""));
  renameSync(`${list}.new`, list);
  renameSync(`${archive}.new`, archive);
}

function writeFully(file: number, chunk: Uint8Array): void {
  for (let done = 0; done < chunk.length;) done += writeSync(file, chunk, done);
}
