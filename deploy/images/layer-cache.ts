import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Need, needsOf } from "./elf.ts";
import { type Layer, digestOf } from "./image.ts";
import { type TarEntry, packTar } from "./tar.ts";

/** A cached layer, along with its file paths and shared library dependencies. */
export interface CachedLayer extends Layer {
  readonly paths: readonly string[];
  readonly needs: readonly Need[];
}

/** On-disk layer cache, keyed by the hash of each layer's inputs. */
export interface LayerCache {
  /** Returns the cached layer for `inputs` (any JSON value), calling `create` on a cache miss. */
  get(inputs: unknown, create: () => readonly TarEntry[]): Promise<CachedLayer>;
  /** Deletes the layers that were not used since the cache was opened. */
  prune(): void;
}

export function openLayerCache(dir: string): LayerCache {
  mkdirSync(dir, { recursive: true });
  const used = new Set<string>();
  return {
    async get(inputs, create) {
      const key = createHash("sha256").update(JSON.stringify(inputs)).digest("hex");
      const tarFile = join(dir, `${key}.tar`);
      const metadataFile = join(dir, `${key}.json`);
      used.add(`${key}.tar`).add(`${key}.json`);
      if (!existsSync(metadataFile)) {
        const entries = create();
        const tar = await packTar(entries);
        const paths = entries.map((entry) => entry.path);
        const metadata = { digest: digestOf(tar), size: tar.length, paths, needs: needsOf(entries) };
        writeAtomically(tarFile, tar);
        // Write the metadata file last: its presence marks the layer as complete.
        writeAtomically(metadataFile, JSON.stringify(metadata));
      }
      const metadata = JSON.parse(readFileSync(metadataFile, "utf8")) as Omit<CachedLayer, "read">;
      return { ...metadata, read: () => readFileSync(tarFile) };
    },
    prune() {
      for (const file of readdirSync(dir)) if (!used.has(file)) rmSync(join(dir, file), { force: true });
    },
  };
}

function writeAtomically(path: string, content: Uint8Array | string): void {
  writeFileSync(`${path}.new`, content);
  renameSync(`${path}.new`, path);
}
