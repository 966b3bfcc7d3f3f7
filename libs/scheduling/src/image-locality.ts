import { type Node, type Pod, podImages } from "@trireme/api";
import { referenceOf } from "@trireme/contracts";
import type { NodeSet } from "./node-set.ts";

// Kubernetes' range of image sizes: smaller images earn no points, and larger ones earn no more.
const MIN_BYTES = 23 * 1024 * 1024;
const MAX_BYTES_PER_CONTAINER = 1000 * 1024 * 1024;

/** Returns the size in bytes of each image that a node reports, by its full name. */
export function imagesOf({ status }: Node): ReadonlyMap<string, number> | undefined {
  const sizes = status?.images?.flatMap(({ names = [], sizeBytes = 0 }) =>
    names.map((name) => [referenceOf(name), Number(sizeBytes)] as const),
  );
  return sizes && new Map(sizes);
}

/**
 * Scores each node from 0 to 100 by the size of the pod's images that it has. An image counts in proportion to the
 * nodes that have it, so that the first node to pull it does not attract all of its pods.
 */
export function imageLocality(nodes: NodeSet, pod: Pod): Uint8Array {
  const images = podImages(pod);
  return nodes.cached(["images", images], () => {
    const names = images.map(referenceOf);
    const shares = names.map((name) => nodes.all.filter((node) => node.images?.has(name)).length / nodes.all.length);
    const range = MAX_BYTES_PER_CONTAINER * names.length - MIN_BYTES;
    return Uint8Array.from(nodes.all, (node) => {
      const bytes = names.reduce((sum, name, i) => sum + (node.images?.get(name) ?? 0) * shares[i]!, 0);
      return 100 * Math.min(1, Math.max(0, bytes - MIN_BYTES) / range);
    });
  });
}
