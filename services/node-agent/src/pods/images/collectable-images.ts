/** Decides which images a node may delete. Pure. */
import { type Pod, podImages } from "@trireme/api";
import type { Container, Image } from "@trireme/cri";
import { referenceOf, repositoryOf } from "@trireme/contracts";
import { volumeImagesOf } from "../../model/containers.ts";
import type { Removable } from "../../model/room.ts";
import { spaceFor } from "./manifest.ts";
import type { PullRecord } from "./pull-records.ts";

/** A container may not have been created yet, and the runtime lists a new image before its names. */
const MIN_AGE_MS = 120_000;
/** An image that a pod has requested from its registry within this time is no garbage: a CronJob may run it. */
const IDLE_MS = 24 * 3600_000;

/** The images of a node, and all that refers to them. */
export interface ImageState {
  readonly images: readonly Image[];
  readonly containers: readonly Container[];
  /** The pods that are bound to the node. */
  readonly pods: readonly Pod[];
  /** Names of listed images. Only the spare ones are collected: other nodes may need to copy the rest from this node. */
  readonly pushed: Iterable<string>;
  /** The listed names that only older revisions use, oldest first. */
  readonly spare: readonly string[];
  /** Returns the ID of a listed name's content. The node may have that content without the name. */
  readonly idOf: (name: string) => string | undefined;
  /** Whether the image with this ID has ever been listed. */
  readonly wasListed: (id: string) => boolean;
  /** Returns undefined for an image that the agent has not pulled. */
  readonly recordOf: (id: string) => PullRecord | undefined;
  /** By ID, since when each result has had `isOrphan`. Empty while the list may be incomplete. */
  readonly orphanedAt: ReadonlyMap<string, number>;
  readonly now: number;
}

/** An image that may be removed. Its kind is `Garbage`, `UnusedImage` or `SpareImage`. */
export interface CollectableImage extends Removable {
  readonly id: string;
  /** The repo digest of a pulled image, which may be removed only while its registry returns it. */
  readonly name: string | undefined;
  /** Whether it has lost its last name or its last revision. It becomes garbage if it stays so. */
  readonly isOrphan: boolean;
}

/**
 * Returns the unused images that have no name or were pulled by the agent, least recently used first. The spare images
 * follow, since no registry may have them.
 */
export function collectableImages(state: ImageState): readonly CollectableImage[] {
  const { idOf, now, orphanedAt, spare } = state;
  const needed = new Set(
    state.containers.flatMap((one) => [one.imageRef, one.image?.image ?? "", ...volumeImagesOf(one)]),
  );
  const requested = state.pods.flatMap(podImages).flatMap((image) => [image, referenceOf(image)]);
  const held = [...state.pushed].filter((name) => !spare.includes(name));
  for (const name of [...requested, ...held]) needed.add(name).add(idOf(name) ?? name);
  const found: (CollectableImage & { readonly rank: number; readonly usedAt: number })[] = [];
  for (const { id, pinned, repoDigests, repoTags, size } of state.images) {
    if (pinned || [id, ...repoTags, ...repoDigests].some((one) => needed.has(one))) continue;
    const rank = spare.findLastIndex((one) => repoTags.includes(one) || idOf(one) === id);
    const names = [...repoTags, ...repoDigests].filter((one) => !spare.includes(one));
    const [name] = repoDigests;
    const record = names.length === 0 ? undefined : state.recordOf(id);
    if (names.length > 0) {
      if (record === undefined || name === undefined || now - record.usedAt < MIN_AGE_MS) continue;
      // A name with no pull record for its repository means that the image was loaded manually, so keep it.
      if (!names.every((one) => record.access.has(repositoryOf(one)))) continue;
    }
    const isOrphan = rank < 0 && (record === undefined || (state.wasListed(id) && now - record.usedAt >= IDLE_MS));
    const isGarbage = isOrphan && now - (orphanedAt.get(id) ?? now) >= MIN_AGE_MS;
    const kind = isGarbage ? "Garbage" : rank < 0 ? "UnusedImage" : "SpareImage";
    const bytes = spaceFor([{ size: Number(size) }]);
    found.push({ kind, id, name, bytes, isOrphan, rank, usedAt: record?.usedAt ?? 0 });
  }
  return found.toSorted((a, b) => a.rank - b.rank || a.usedAt - b.usedAt);
}
