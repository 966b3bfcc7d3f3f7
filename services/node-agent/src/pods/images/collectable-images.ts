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
  /** Repo digest with which the image can be pulled again. Undefined for a dangling image. */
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

/** Returns the unused images that are dangling or were pulled by the agent, least recently used first. */
export function collectableImages(state: {
  readonly images: readonly Image[];
  readonly containers: readonly Container[];
  readonly pods: readonly Pod[];
  /** Names of pushed images. They are never collected, because other nodes may need to copy them from this node. */
  readonly pushed: Iterable<string>;
  readonly recordOf: (id: string) => PullRecord | undefined;
  readonly now: number;
}): readonly CollectableImage[] {
  const needed = new Set(
    state.containers.flatMap((one) => [one.imageRef, one.image?.image ?? "", ...volumeImagesOf(one)]),
  );
  for (const name of state.pushed) needed.add(name);
  for (const image of state.pods.flatMap(podImages)) needed.add(referenceOf(image));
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
    // A name with no pull record for its repository means that the image was loaded manually, so keep it.
    if (!names.every((one) => record.access.has(repositoryOf(one)))) continue;
    found.push({ id, name, bytes: size, usedAt: record.usedAt });
  }
  return found.toSorted((a, b) => a.usedAt - b.usedAt);
}
