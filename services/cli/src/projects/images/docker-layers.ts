/** Reads single layers from Docker's overlay2 store. The store's layout is no API, so each blob is verified. */
import { createHash, hash } from "node:crypto";
import { readSync } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { join, posix } from "node:path";
import { gunzipSync } from "node:zlib";
import { TriremeError } from "@trireme/base";
import { runProgram } from "@trireme/system";
import { type ExportOptions, exportNewBlobs } from "./docker-blobs.ts";
import { MOUNTS_FOLDER, withMounts } from "./docker-mounts.ts";
import { type ArchivedImage, type Blob, hexOf, manifestOf, omittedBlob } from "./image-archive.ts";
import { type TarFile, indexTar, readAt } from "./tar-index.ts";

const HASH_BYTES = 1024 * 1024;
/** Bounds the tar headers of a layer, which are kept in memory. Enough for about 200,000 files. */
const MAX_HEADERS_BYTES = 256 * 1024 * 1024;

/** The result of `docker image inspect`. */
interface DockerImage {
  /** The digest of the configuration. In the containerd store, that of the index or manifest. */
  readonly Id: string;
  readonly Architecture: string;
  /** The digests of the uncompressed layers, from the bottom. */
  readonly RootFS: { readonly Layers: readonly string[] };
  readonly GraphDriver?: {
    readonly Name: string;
    readonly Data: { readonly UpperDir: string; readonly LowerDir?: string };
  };
}

/** A line of `tar-split.json`, from which Docker restores a layer byte for byte: a file's content, or other bytes. */
type SplitEntry =
  | { readonly type: 1; readonly name: string; readonly size?: number }
  | { readonly type: 2; readonly payload: string | null };

/** A part of a blob: bytes, or a file in the copy. */
type Piece = Buffer | TarFile;

/**
 * Returns an image of which only the blobs that the project lacks can be read. Those of overlay2 are kept in the
 * empty file `copy`. Throws if the engine has neither that nor the containerd store, or forbids the mounts.
 */
export async function exportNewLayers(name: string, copy: FileHandle, options: ExportOptions): Promise<ArchivedImage> {
  const [image] = JSON.parse(await runProgram(["docker", "image", "inspect", name])) as [DockerImage];
  if (image.GraphDriver?.Name !== "overlay2")
    return { names: [name], ...(await exportNewBlobs(image.Id, image.Architecture, options)) };
  const digests = [image.Id, ...image.RootFS.Layers];
  const sizes = await options.api.sizes(digests);
  const missing = [...new Set(digests)].filter((digest) => !(digest in sizes));
  const blobs = new Map(Object.entries(sizes).map(([digest, size]) => [digest, omittedBlob(digest, size)]));
  if (missing.length > 0) {
    await copyFromStore(image, missing, copy);
    const files = await indexTar(copy);
    for (const digest of missing) {
      const find = (path: string): TarFile => {
        const file = files.get(join(MOUNTS_FOLDER, hexOf(digest), path));
        if (file === undefined) throw new TriremeError("NotFound", `the copy of ${digest} has no ${path}`);
        return file;
      };
      const pieces = digest === image.Id ? [find("config")] : await piecesOfLayer(copy, find);
      blobs.set(digest, verifiedBlob(digest, pieces, copy));
    }
  }
  const config = blobs.get(image.Id)!;
  const layers = image.RootFS.Layers.map((digest) => blobs.get(digest)!);
  return { names: [name], architecture: image.Architecture, manifest: manifestOf(config, layers), config, layers };
}

/** Writes a tar archive that has a folder for each digest. */
async function copyFromStore(image: DockerImage, digests: readonly string[], copy: FileHandle): Promise<void> {
  const paths = digests.flatMap((digest) =>
    Object.entries(pathsOf(image, digest)).map(([name, path]) => [`${hexOf(digest)}/${name}`, path] as const),
  );
  await withMounts(image.Id, Object.fromEntries(paths), (folder) =>
    runProgram(["docker", "cp", folder, "-"], { stdio: ["ignore", copy.fd, "pipe"] }),
  );
}

/** Returns the paths of a blob's parts on the engine's machine. */
function pathsOf({ GraphDriver, Id, RootFS }: DockerImage, digest: string): Record<string, string> {
  const { LowerDir, UpperDir } = GraphDriver!.Data;
  const metadata = posix.join(UpperDir, "../../../image/overlay2");
  if (digest === Id) return { config: `${metadata}/imagedb/content/sha256/${hexOf(Id)}` };
  const index = RootFS.Layers.indexOf(digest);
  const folders = [UpperDir, ...(LowerDir?.split(":") ?? [])].toReversed();
  // The ChainID of the OCI image specification.
  const chain = RootFS.Layers.slice(0, index + 1).reduce((below, one) => `sha256:${hash("sha256", `${below} ${one}`)}`);
  return { files: folders[index]!, headers: `${metadata}/layerdb/sha256/${hexOf(chain)}/tar-split.json.gz` };
}

async function piecesOfLayer(copy: FileHandle, find: (path: string) => TarFile): Promise<Piece[]> {
  const { offset, size } = find("headers");
  const text = gunzipSync(await readAt(copy, offset, size), { maxOutputLength: MAX_HEADERS_BYTES }).toString();
  return (text.match(/[^\n]+/g) ?? []).flatMap((line): Piece[] => {
    const entry = JSON.parse(line) as SplitEntry;
    if (entry.type === 2) return [Buffer.from(entry.payload ?? "", "base64")];
    return entry.size ? [find(`files/${entry.name}`)] : [];
  });
}

/** Joins pieces. Throws unless they have the digest. */
function verifiedBlob(digest: string, pieces: readonly Piece[], copy: FileHandle): Blob {
  const starts = [0];
  for (const piece of pieces) starts.push(starts.at(-1)! + (Buffer.isBuffer(piece) ? piece.length : piece.size));
  const size = starts.at(-1)!;
  // Synchronous, since a layer has thousands of small files.
  const read = (offset: number, length: number): Buffer => {
    const end = Math.min(size, offset + length);
    const bytes = Buffer.alloc(end - offset);
    for (let i = starts.findLastIndex((start) => start <= offset); starts[i]! < end; i++) {
      const piece = pieces[i]!;
      const from = Math.max(offset, starts[i]!);
      const skipped = from - starts[i]!;
      const target = bytes.subarray(from - offset, starts[i + 1]! - offset);
      if (Buffer.isBuffer(piece)) piece.copy(target, 0, skipped);
      else readSync(copy.fd, target, { position: piece.offset + skipped });
    }
    return bytes;
  };
  const actual = createHash("sha256");
  for (let offset = 0; offset < size; offset += HASH_BYTES) actual.update(read(offset, HASH_BYTES));
  if (actual.digest("hex") !== hexOf(digest)) throw new TriremeError("Invalid", `the copy of ${digest} differs`);
  return { digest, size, read: async (offset, length) => read(offset, length) };
}
