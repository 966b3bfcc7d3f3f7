/** Reads single blobs from Docker's containerd image store, in which each is a file with the name of its digest. */
import { open, readFile } from "node:fs/promises";
import { join } from "node:path";
import { TriremeError, errorFrom } from "@trireme/base";
import { runProgram } from "@trireme/system";
import { withMounts } from "./docker-mounts.ts";
import type { ImageApi } from "./image-api.ts";
import {
  type ArchivedImage,
  type Blob,
  type Descriptor,
  type IndexOrManifest,
  blobOf,
  chooseManifest,
  hexOf,
  omittedBlob,
} from "./image-archive.ts";
import { readAt } from "./tar-index.ts";

/** The folder of the blobs, below the root of containerd. */
const BLOBS = "io.containerd.content.v1.content/blobs/sha256";
/** The roots of the system's containerd and of Docker Desktop's. Docker does not report which it uses. */
const SHARED_ROOTS = ["/var/lib/containerd", "/var/lib/desktop-containerd/daemon"];

/** The result of `docker info`. */
interface DockerInfo {
  readonly DockerRootDir: string;
  readonly Driver: string;
  readonly DriverStatus: readonly (readonly [key: string, value: string])[] | null;
}

export interface ExportOptions {
  readonly api: Pick<ImageApi, "sizes">;
  /** Those of the nodes. They select the variant of a multi-platform image. */
  readonly architectures: readonly string[];
  /** A folder for the copies, which must exist until the image is pushed. */
  readonly dir: string;
}

/**
 * Returns an image of which only the blobs that the project lacks can be read. `id` is the digest of its index or
 * manifest. Throws if the engine has another store, keeps it in another folder, or forbids the mounts.
 */
export async function exportNewBlobs(
  id: string,
  architecture: string,
  options: ExportOptions,
): Promise<Omit<ArchivedImage, "names">> {
  const info = JSON.parse(await runProgram(["docker", "info", "--format={{json .}}"])) as DockerInfo;
  if (!info.DriverStatus?.some(([, value]) => value === "io.containerd.snapshotter.v1"))
    throw new TriremeError("Invalid", `the storage driver is ${info.Driver}, not overlay2 or the containerd store`);
  const failures: string[] = [];
  // The first root is that of a containerd that dockerd has started itself.
  for (const root of [`${info.DockerRootDir}/containerd/daemon`, ...SHARED_ROOTS]) {
    try {
      return await withMounts(id, { blobs: `${root}/${BLOBS}` }, (folder) =>
        copyImage(`${folder}/blobs`, id, architecture, options),
      );
    } catch (thrown) {
      failures.push(errorFrom(thrown).message);
    }
  }
  throw new TriremeError("NotFound", `failed to read the containerd store: ${failures.join("; ")}`);
}

/** `blobs` is their folder as a source of `docker cp`. The node verifies the layers. */
async function copyImage(
  blobs: string,
  id: string,
  architecture: string,
  options: ExportOptions,
): Promise<Omit<ArchivedImage, "names">> {
  const copy = async (digest: string): Promise<string> => {
    if (!/^sha256:[0-9a-f]{64}$/.test(digest)) throw new TriremeError("Invalid", `invalid digest "${digest}"`);
    const path = join(options.dir, hexOf(digest));
    await runProgram(["docker", "cp", `${blobs}/${hexOf(digest)}`, path]);
    return path;
  };
  const bytes = await readFile(await copy(id));
  const manifest = blobOf(bytes);
  if (manifest.digest !== id) throw new TriremeError("Invalid", `the copy of ${id} differs`);
  const content = JSON.parse(bytes.toString()) as IndexOrManifest;
  if (content.manifests !== undefined) {
    const { digest, platform } = chooseManifest(content.manifests, options.architectures);
    return copyImage(blobs, digest, platform?.architecture ?? architecture, options);
  }
  const descriptors = [content.config, ...content.layers];
  const stored = await options.api.sizes(descriptors.map(({ digest }) => digest));
  const found = new Map(Object.entries(stored).map(([digest, size]) => [digest, omittedBlob(digest, size)]));
  for (const one of descriptors)
    if (!found.has(one.digest)) found.set(one.digest, fileBlob(one, await copy(one.digest)));
  const layers = content.layers.map(({ digest }) => found.get(digest)!);
  return { architecture, manifest, config: found.get(content.config.digest)!, layers };
}

function fileBlob({ digest, size }: Descriptor, path: string): Blob {
  const read = async (offset: number, length: number): Promise<Buffer> => {
    await using file = await open(path);
    return await readAt(file, offset, Math.min(length, size - offset));
  };
  return { digest, size, read };
}
