import { HOSTNAME_LABEL, type PersistentVolume } from "@trireme/api";
import {
  BACKUP_NODE,
  backupNodeOf,
  isSavedDriverVolume,
  mayBackUp,
  replaceRequestOf,
  savedFolderOf,
} from "@trireme/contracts";
import { claimNameOf, claimNamesOf, writableVolumesOf } from "@trireme/scheduling";
import { type ClaimDecision, type ClaimObserved, withAnnotations } from "./claim-decision.ts";

/**
 * Assigns the backups of a driver volume, or of a folder that all nodes see, to the node of a pod that writes it. Only
 * that node can pause the pod. Without one, `idleNode` selects the node for a driver volume that a pod has written before.
 */
export function followWriter(
  { claim, pods }: Pick<ClaimObserved, "claim" | "pods">,
  volume: PersistentVolume,
  idleNode?: () => string | undefined,
): ClaimDecision | undefined {
  const { name } = claim.metadata;
  const isDriver = isSavedDriverVolume(volume);
  if (!isDriver && (savedFolderOf(volume) === undefined || volume.spec.nodeAffinity !== undefined)) return undefined;
  if (replaceRequestOf(claim) || !mayBackUp(volume)) return undefined;
  const writers = pods
    .filter(({ metadata, status }) => metadata.deletionTimestamp === undefined && status?.phase === "Running")
    .filter((pod) => writableVolumesOf(pod).some((one) => claimNameOf(pod, one) === name));
  // Prefer the writer with the most claims, so that the folder is saved at the same instant as those volumes.
  const most = Math.max(...writers.map((pod) => claimNamesOf(pod).length));
  const nodes = writers.filter((pod) => claimNamesOf(pod).length === most).flatMap(({ spec }) => spec.nodeName ?? []);
  const node = nodes.toSorted()[0] ?? (isDriver && backupNodeOf(volume) ? idleNode?.() : undefined);
  if (node === undefined || [node, ...nodes].includes(backupNodeOf(volume) ?? "")) return undefined;
  const metadata = { ...volume.metadata, labels: { ...volume.metadata.labels, [HOSTNAME_LABEL]: node } };
  const assigned = isDriver ? withAnnotations(volume, { [BACKUP_NODE]: node }) : { ...volume, metadata };
  return { actions: [{ type: "writeVolume", volume: assigned }], isWaiting: true };
}
