import type { Pod } from "@trireme/api";
import { type PodIdentity, identityOf } from "@trireme/history";

/** Maximum size of the labels that are kept of a pod. The API does not limit their number. */
const MAX_LABEL_CHARACTERS = 2048;
/** The API does not limit the length of an owner's kind and name either. */
const MAX_NAME_LENGTH = 253;

/** Returns an identity of bounded size, to be kept after the pod's end. Drops the longest labels first. */
export function keptIdentityOf(pod: Pod): PodIdentity {
  const { labels, owner, ...identity } = identityOf(pod);
  const size = ([key, value]: [string, string]): number => key.length + value.length;
  let total = 0;
  const kept = Object.entries(labels)
    .toSorted((a, b) => size(a) - size(b))
    .filter((label) => (total += size(label)) <= MAX_LABEL_CHARACTERS);
  const isShort = owner !== undefined && Math.max(owner.kind.length, owner.name.length) <= MAX_NAME_LENGTH;
  return { ...identity, labels: Object.fromEntries(kept), owner: isShort ? owner : undefined };
}
