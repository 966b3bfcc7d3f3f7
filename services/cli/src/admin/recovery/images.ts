/** Saves pushed images, which no registry has. Each is one snapshot of its blobs, tagged with its manifest's digest. */
import { createHash } from "node:crypto";
import { mkdir, open, readFile, rm, stat, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { NODES, type Node, type PushedImageSpec, isNodeReady } from "@trireme/api";
import { TriremeError, errorFrom, hasCode } from "@trireme/base";
import { listPushedImages } from "@trireme/client";
import { IMAGES_PATH, isPulledImageName } from "@trireme/contracts";
import type { Repository, Snapshot } from "@trireme/machine";
import type { Access } from "../../shared/access/access.ts";
import type { Problem } from "../../shared/errors/problem.ts";
import type { ArchivedImage, Blob } from "../../projects/images/image-archive.ts";
import { type PushOptions, installImage, pushImage } from "../../projects/images/push.ts";
import { readAt } from "../../projects/images/tar-index.ts";

const BLOBS = "blobs";
/** Maximum size of a manifest, as in containerd. */
const MAX_MANIFEST_BYTES = 8 * 1024 * 1024;
const DAY_MS = 86_400_000;

type Descriptor = Pick<Blob, "digest" | "size">;

/** A registry has a pulled image, and the nodes may have deleted a spare one. */
const isEssential = ({ image, spare }: PushedImageSpec): boolean => !spare && !isPulledImageName(image);

/** Returns the snapshots of images that are no longer listed, and older than `keepDays`. Pure. */
export function expiredImages(
  saved: readonly Snapshot[],
  listed: readonly string[],
  keepDays: number,
  now: number,
): string[] {
  const unlisted = saved.filter(({ tags }) => !tags.some((tag) => listed.includes(tag)));
  return unlisted.filter(({ at }) => keepDays !== -1 && now - at > keepDays * DAY_MS).map(({ id }) => id);
}

/**
 * Saves the images that the repository lacks, one at a time through `folder`. Returns the failures. An image that was
 * saved after `oldestState` is kept whatever the clock shows.
 */
export async function saveImages(
  client: Access["client"],
  repository: Repository,
  folder: string,
  keepDays: number,
  oldestState: number,
): Promise<Problem[]> {
  const listed = await listPushedImages(client);
  const names = new Map(listed.filter(isEssential).map(({ image, digest }) => [digest, image]));
  const nodes = (await client.resource<Node>(NODES).list()).items.filter(isNodeReady);
  const saved = await repository.list();
  const problems: Problem[] = [];
  for (const [digest, name] of names) {
    if (saved.some(({ tags }) => tags.includes(digest))) continue;
    try {
      await mkdir(join(folder, BLOBS));
      await download(client, nodes, { digest, size: MAX_MANIFEST_BYTES }, folder);
      for (const blob of await blobsToSave(folder, digest)) await download(client, nodes, blob, folder);
      await repository.save(folder, BLOBS, { tags: [digest], rereadsAll: true });
    } catch (thrown) {
      problems.push(problemOf(name, thrown));
    }
    await rm(join(folder, BLOBS), { recursive: true, force: true });
  }
  const expired = expiredImages(
    saved,
    listed.map(({ digest }) => digest),
    keepDays,
    Math.min(Date.now(), oldestState + keepDays * DAY_MS),
  );
  if (expired.length > 0) await repository.run(["forget", "--quiet", "--prune", ...expired]);
  return problems;
}

/** Pushes the listed images that no reachable node has. Returns the failures. */
export async function restoreImages(repository: Repository, folder: string, options: PushOptions): Promise<Problem[]> {
  const { client, nodes, progress } = options;
  const saved = await repository.list();
  const problems: Problem[] = [];
  const restore = async (name: string, digest: string): Promise<void> => {
    const snapshot = saved.find(({ tags }) => tags.includes(digest));
    if (snapshot === undefined) throw new TriremeError("NotFound", "the repository has no copy of this image");
    await rm(join(folder, BLOBS), { recursive: true, force: true });
    await progress.step(`read ${name}`, () => repository.restore(snapshot.id, folder));
    await pushImage(await imageIn(folder, digest), name, { ...options, isListed: true });
  };
  for (const { image: name, digest } of (await listPushedImages(client)).filter(isEssential)) {
    // The lost nodes of the restored cluster are still among its members, and are not ready.
    await installImage(client, nodes[0]!.metadata.name, name, digest)
      .catch((thrown: unknown) =>
        hasCode(thrown, ["NotFound", "ServiceUnavailable"]) ? restore(name, digest) : Promise.reject(thrown),
      )
      .catch((thrown: unknown) => problems.push(problemOf(name, thrown)));
  }
  return problems;
}

function problemOf(name: string, thrown: unknown): Problem {
  const fix = `run this command again; if the image is lost, push it again or run \`tri image rm ${name}\``;
  return { id: "backup-failed", place: `image ${name}`, message: errorFrom(thrown).message, fix };
}

/** A tenant writes the digests in a manifest. */
function pathOf(folder: string, digest: string): string {
  if (/^sha256:[0-9a-f]{64}$/.test(digest)) return join(folder, BLOBS, digest);
  throw new TriremeError("Invalid", "the image manifest has an invalid digest");
}

/** Returns the configuration and the layers of a manifest. */
async function partsOf(folder: string, manifest: string): Promise<Descriptor[]> {
  const text = await readFile(pathOf(folder, manifest), "utf8");
  const { config, layers } = JSON.parse(text) as { config: Descriptor; layers: Descriptor[] };
  return [config, ...layers];
}

/** Returns the distinct parts of a tenant's manifest. Throws if they could fill the disk, which the store shares. */
async function blobsToSave(folder: string, manifest: string): Promise<Descriptor[]> {
  const blobs = [...new Map((await partsOf(folder, manifest)).map((one) => [one.digest, one])).values()];
  const { bavail, bsize } = await statfs(folder);
  if (blobs.reduce((sum, { size }) => sum + Math.max(size, 0), 0) <= (bavail * bsize) / 2) return blobs;
  throw new TriremeError("Invalid", "the image needs more than half of the free space in the server's data directory");
}

/** Copies a blob of at most `size` bytes from the first node that has it intact. */
async function download(
  client: Access["client"],
  nodes: readonly Node[],
  { digest, size }: Descriptor,
  folder: string,
): Promise<void> {
  const path = pathOf(folder, digest);
  let failure = "no node is ready";
  async function* verified(node: string): AsyncGenerator<Buffer> {
    const hash = createHash("sha256");
    let bytes = 0;
    for await (const chunk of client.stream(`/api/v1/nodes/${node}/proxy${IMAGES_PATH}blobs/${digest}`)) {
      hash.update(chunk);
      bytes += chunk.length;
      if (bytes > size) throw new TriremeError("Invalid", "the blob is too large");
      yield chunk;
    }
    if (`sha256:${hash.digest("hex")}` !== digest) throw new TriremeError("Invalid", "the blob is damaged");
  }
  for (const { metadata } of nodes) {
    try {
      return await writeFile(path, verified(metadata.name));
    } catch (thrown) {
      failure = `${metadata.name}: ${errorFrom(thrown).message}`;
    }
  }
  throw new TriremeError("NotFound", `failed to read ${digest}: ${failure}`);
}

async function imageIn(folder: string, manifest: string): Promise<ArchivedImage> {
  const blobOf = async ({ digest }: Pick<Blob, "digest">): Promise<Blob> => {
    const path = pathOf(folder, digest);
    const { size } = await stat(path);
    const read = async (offset: number, length: number): Promise<Buffer> => {
      await using file = await open(path);
      return await readAt(file, offset, Math.min(length, size - offset));
    };
    return { digest, size, read };
  };
  const [config, ...layers] = await Promise.all((await partsOf(folder, manifest)).map(blobOf));
  return { names: [], architecture: "", manifest: await blobOf({ digest: manifest }), config: config!, layers };
}
