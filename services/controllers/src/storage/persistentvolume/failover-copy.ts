/** What a replacement from the copies of volumes with `max_loss` adds to any other. Pure. */
import type { PersistentVolume } from "@trireme/api";
import {
  type FreshCopy,
  type LostWrites,
  type Replacement,
  backupNodeOf,
  copyRecordOf,
  freshCopyOf,
  isRestoredBetween,
  replacementOf,
} from "@trireme/contracts";

/** The nodes that a volume has left in failovers and that may still return. */
const MAX_LOST = 8;

/** Returns the copy from which a volume may continue unasked. A restored cluster may have an outdated record. */
export function failoverCopyOf(volume: PersistentVolume): FreshCopy | undefined {
  const isOutdated = isRestoredBetween(copyRecordOf(volume).revision ?? 0, Number(volume.metadata.resourceVersion));
  return isOutdated ? undefined : freshCopyOf(volume);
}

/** Returns the copies of all volumes, if the snapshot `ref` is the copy of the first. */
export function copiesFor(members: readonly PersistentVolume[], ref: string | undefined): FreshCopy[] | undefined {
  const copies = members.flatMap((one) => copyRecordOf(one).copy ?? []);
  return copies.length === members.length && copies[0]?.id === ref ? copies : undefined;
}

/** Returns why a failover must not discard the data of its volumes. */
export function failoverProblem(
  members: readonly PersistentVolume[],
  { isFailover, snapshots }: Replacement,
  isAvailable: (node: string) => boolean,
): string | undefined {
  if (!isFailover) return undefined;
  const returned = members.map(backupNodeOf).find((node) => isAvailable(node ?? ""));
  if (returned !== undefined) return `node ${returned} has returned with its data`;
  const isFresh = members.every((one, index) => (failoverCopyOf(one)?.id ?? "") === snapshots?.[index]?.id);
  return isFresh ? undefined : "the copy may lack more than max_loss";
}

/** Returns the writes that lost nodes have after `volume` has switched to the node of `next`. */
export function lostAfter(volume: PersistentVolume, next: Replacement): LostWrites[] | undefined {
  const node = backupNodeOf(volume) ?? "";
  const { copy, fenceMs = 0 } = copyRecordOf(volume);
  const earlier = (replacementOf(volume)?.lost ?? []).filter((one) => one.node !== next.node);
  const added = next.isFailover && copy ? [{ node, from: copy.at, to: copy.at + fenceMs }] : [];
  const lost = [...added, ...earlier].slice(0, MAX_LOST);
  return lost.length > 0 ? lost : undefined;
}
