import { type Pod, podImages } from "@trireme/api";
import type { Container, Image } from "@trireme/cri";
import { referenceOf, repositoryOf } from "@trireme/contracts";
import { volumeImagesOf } from "../../model/containers.ts";
import type { PullRecord } from "./pull-records.ts";

/** Kubelet's image GC thresholds: collection starts when disk usage reaches HIGH and stops below LOW. */
const HIGH = 0.85;
const LOW = 0.8;
/** Minimum time to keep an image after its last use, since the container may not have been created yet. */
const MIN_AGE_MS = 120_000;

/** An image that may be removed. */
export interface CollectableImage {
  readonly id: string;
  /** Repo digest with which the image can be pulled again. Undefined for a dangling or spare image. */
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

/**
 * Returns the unused images that are dangling or were pulled by the agent, least recently used first. The spare images
 * follow, since no registry has them.
 */
export function collectableImages(state: {
  readonly images: readonly Image[];
  readonly containers: readonly Container[];
  readonly pods: readonly Pod[];
  /** Names of listed images. Only the spare ones are collected: other nodes may need to copy the rest from this node. */
  readonly pushed: Iterable<string>;
  /** Oldest first. */
  readonly spare: readonly string[];
  readonly recordOf: (id: string) => PullRecord | undefined;
  readonly now: number;
}): readonly CollectableImage[] {
  const needed = new Set(
    state.containers.flatMap((one) => [one.imageRef, one.image?.image ?? "", ...volumeImagesOf(one)]),
  );
  for (const name of state.pushed) if (!state.spare.includes(name)) needed.add(name);
  for (const image of state.pods.flatMap(podImages)) needed.add(referenceOf(image));
  const found: (CollectableImage & { readonly rank: number; readonly usedAt: number })[] = [];
  for (const { id, pinned, repoDigests, repoTags, size } of state.images) {
    if (pinned || [id, ...repoTags, ...repoDigests].some((one) => needed.has(one))) continue;
    const rank = Math.max(-1, ...repoTags.map((one) => state.spare.indexOf(one)));
    const names = [...repoTags, ...repoDigests].filter((one) => !state.spare.includes(one));
    if (names.length === 0) {
      found.push({ id, name: undefined, bytes: size, rank, usedAt: 0 });
      continue;
    }
    const record = state.recordOf(id);
    const [name] = repoDigests;
    if (record === undefined || name === undefined || state.now - record.usedAt < MIN_AGE_MS) continue;
    // A name with no pull record for its repository means that the image was loaded manually, so keep it.
    if (!names.every((one) => record.access.has(repositoryOf(one)))) continue;
    found.push({ id, name, bytes: size, rank, usedAt: record.usedAt });
  }
  return found.toSorted((a, b) => a.rank - b.rank || a.usedAt - b.usedAt);
}
