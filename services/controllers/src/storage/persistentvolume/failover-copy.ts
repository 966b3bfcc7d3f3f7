/** What a replacement from the copies of volumes with `max_loss` adds to any other. Pure. */
import { type EndedEpoch, type PersistentVolume } from "@trireme/api";
import {
  type FreshCopy,
  type ReplaceRequest,
  type Replacement,
  backupNodeOf,
  copyRecordOf,
  freshCopyOf,
  isRestoredBetween,
  recordOf,
} from "@trireme/contracts";

/** Returns the copy from which a volume may continue unasked. A restored cluster may have an outdated record. */
export function failoverCopyOf(volume: PersistentVolume): FreshCopy | undefined {
  const isOutdated = isRestoredBetween(copyRecordOf(volume).revision ?? 0, Number(volume.metadata.resourceVersion));
  return isOutdated || recordOf(volume).check ? undefined : freshCopyOf(volume);
}

/** Whether a request restores a copy while its volume still waits for a dead node. */
export const isEarlyRestore = ({ isFailover, upTo }: ReplaceRequest): boolean => Boolean(isFailover && upTo);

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

/** Returns the period of the writes that a failover leaves on the volume's lost node. */
export function lostPeriod(volume: PersistentVolume): EndedEpoch["lost"] {
  const { copy, fenceMs } = copyRecordOf(volume);
  return copy && { from: copy.at, to: copy.at + (fenceMs ?? 0) };
}
