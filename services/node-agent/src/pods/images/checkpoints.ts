import { TriremeError } from "@trireme/base";
import type { ContentStore, Cri } from "@trireme/cri";
import { readSmallBlob } from "./manifest.ts";

const CHECKPOINT = "org.criu.checkpoint.container.name";

/**
 * Throws Invalid if an image claims to be a checkpoint. containerd 2.1 would create its container from another image,
 * with the labels and the name that the checkpoint has. It reads the manifest of any name of the image's ID, so such a
 * name is also removed: it would block the pods of others, whose image has the same configuration.
 */
export async function rejectCheckpoint(
  cri: Pick<Cri, "imageStatus">,
  store: Pick<ContentStore, "manifestOf" | "read" | "untag">,
  id: string,
): Promise<void> {
  const { repoDigests = [], repoTags = [] } = (await cri.imageStatus(id)) ?? {};
  const names = [...repoTags, ...repoDigests, id];
  const digests = await Promise.all(names.map(async (name) => (await store.manifestOf(name))?.digest));
  const checkpoints = new Set<string | undefined>();
  for (const digest of new Set(digests))
    if (digest !== undefined && isCheckpoint(String(await readSmallBlob(store, digest)))) checkpoints.add(digest);
  for (const name of names.filter((_, i) => checkpoints.has(digests[i]))) await store.untag(name);
  if (checkpoints.size > 0)
    throw new TriremeError("Invalid", "the image is a checkpoint, which a node does not restore");
}

/** Searches the text, because Go merges the repeated keys that `JSON.parse` drops. */
function isCheckpoint(manifest: string): boolean {
  const unescape = (_: string, hex: string): string => String.fromCharCode(Number.parseInt(hex, 16));
  return manifest.replaceAll(/\\u([\da-f]{4})/gi, unescape).includes(`"${CHECKPOINT}"`);
}
