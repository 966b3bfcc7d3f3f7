import { type Pod, referenceOf, repositoryOf } from "@trireme/api";
import type { Container, Image } from "@trireme/cri";
import type { PullRecord } from "./pull-records.ts";

/** Kubelet's thresholds: images are removed above the high one, until the usage is below the low one. */
const HIGH = 0.85;
const LOW = 0.8;
/** Images are kept for this time after a pod needed them: its container may not exist yet. */
const MIN_AGE_MS = 120_000;

/** An image that may be removed. */
export interface CollectableImage {
  readonly id: string;
  /** Its name with digest, by which the registry returns the same image. Undefined if its names belong to other images now. */
  readonly name: string | undefined;
  readonly bytes: bigint;
}

/** Returns how many bytes to free: 0 if the usage is below the threshold. */
export function bytesToFree(
  { total, free }: { readonly total: number; readonly free: number },
  threshold: "high" | "low" = "high",
): number {
  if (total === 0 || total - free < total * (threshold === "high" ? HIGH : LOW)) return 0;
  return Math.ceil(total * (1 - LOW) - free);
}

/** Returns the images that the agent pulled or that have lost their names, and that no pod needs, least recently used first. */
export function collectableImages(state: {
  readonly images: readonly Image[];
  readonly containers: readonly Container[];
  readonly pods: readonly Pod[];
  /** Names of pushed images. Nodes that lack one copy it from this node. */
  readonly pushed: Iterable<string>;
  readonly recordOf: (id: string) => PullRecord | undefined;
  readonly now: number;
}): readonly CollectableImage[] {
  const needed = new Set(state.containers.flatMap(({ image, imageRef }) => [imageRef, image?.image ?? ""]));
  for (const name of state.pushed) needed.add(name);
  for (const { spec } of state.pods) {
    const containers = [...(spec.initContainers ?? []), ...spec.containers, ...(spec.ephemeralContainers ?? [])];
    for (const { image = "" } of containers) needed.add(referenceOf(image));
  }
  const found: (CollectableImage & { readonly usedAt: number })[] = [];
  for (const { id, pinned, repoDigests, repoTags, size } of state.images) {
    if (!pinned && repoTags.length + repoDigests.length === 0 && !needed.has(id)) {
      found.push({ id, name: undefined, bytes: size, usedAt: 0 });
      continue;
    }
    const record = state.recordOf(id);
    const [name] = repoDigests;
    const names = [...repoTags, ...repoDigests];
    if (pinned || record === undefined || name === undefined || state.now - record.usedAt < MIN_AGE_MS) continue;
    if ([id, ...names].some((one) => needed.has(one))) continue;
    // A name from another repository was loaded manually.
    if (!names.every((one) => record.access.has(repositoryOf(one)))) continue;
    found.push({ id, name, bytes: size, usedAt: record.usedAt });
  }
  return found.toSorted((a, b) => a.usedAt - b.usedAt);
}
