import { TriremeError, hasCode, pollUntil } from "@trireme/base";
import type { ContentStore, Cri } from "@trireme/cri";
import { readSmallBlob } from "./manifest.ts";

const CHECKPOINT = "org.criu.checkpoint.container.name";
/** CRI lists a name for a moment after its removal, and would fail to read its manifest. */
const UNLISTING = { intervalMs: 20, timeoutMs: 5000 };

/**
 * Removes the names of an image that claim to be a checkpoint, and throws Invalid if it has no other. containerd 2.1
 * would create its container from another image, with the labels and the name that the checkpoint has. It reads the
 * manifest of any name of the image's ID, and anyone can publish a checkpoint with the configuration of a public image.
 */
export async function rejectCheckpoint(
  cri: Pick<Cri, "imageStatus">,
  store: Pick<ContentStore, "manifestOf" | "read" | "untag">,
  id: string,
): Promise<void> {
  const listed = async (): Promise<string[]> => {
    const { repoDigests = [], repoTags = [] } = (await cri.imageStatus(id)) ?? {};
    return [...repoTags, ...repoDigests];
  };
  const names = [...(await listed()), id];
  const digests = await Promise.all(names.map(async (name) => (await store.manifestOf(name))?.digest));
  const checkpoints = new Set<string | undefined>();
  for (const digest of new Set(digests))
    if (digest !== undefined && (await mayBeCheckpoint(store, digest))) checkpoints.add(digest);
  if (checkpoints.size === 0) return;
  const removed = names.filter((_, i) => checkpoints.has(digests[i]));
  for (const name of removed) await store.untag(name);
  if (digests.every((digest) => digest === undefined || checkpoints.has(digest)))
    throw new TriremeError("Invalid", "the image is a checkpoint, which a node does not restore");
  await pollUntil(async () => (await listed()).every((name) => !removed.includes(name)), UNLISTING);
}

/** Searches the text, because Go merges the repeated keys that `JSON.parse` drops. An oversized manifest may be one. */
async function mayBeCheckpoint(store: Pick<ContentStore, "read">, digest: string): Promise<boolean> {
  const unescape = (_: string, hex: string): string => String.fromCharCode(Number.parseInt(hex, 16));
  try {
    const manifest = String(await readSmallBlob(store, digest));
    return manifest.replaceAll(/\\u([\da-f]{4})/gi, unescape).includes(`"${CHECKPOINT}"`);
  } catch (thrown) {
    if (hasCode(thrown, "Invalid")) return true;
    throw thrown;
  }
}
