import { renameSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Image, archiveChunks, imageDigest } from "./image.ts";

/**
 * Writes images to one archive, `DIR/images.tar`, and their names and manifest digests to `DIR/images.txt`. Each file
 * is replaced atomically, the archive last.
 */
export async function writeImages(dir: string, images: readonly Image[], arch: string): Promise<void> {
  const archive = join(dir, "images.tar");
  const list = join(dir, "images.txt");
  await writeFile(`${archive}.new`, archiveChunks(images, arch));
  writeFileSync(`${list}.new`, images.map((image) => `${image.name} ${imageDigest(image, arch)}\n`).join(""));
  renameSync(`${list}.new`, list);
  renameSync(`${archive}.new`, archive);
}
