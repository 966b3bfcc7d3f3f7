import { HOSTNAME_LABEL, type PersistentVolume } from "@trireme/api";
import { REPLACE_REQUEST, mayBackUp, savedFolderOf } from "@trireme/extensions";
import { claimNameOf, claimNamesOf, writableVolumesOf } from "@trireme/scheduling";
import type { ClaimDecision, ClaimObserved } from "./claim-decision.ts";

/**
 * Assigns the backups of a folder that all nodes see, as on a local cluster, to the node of a pod that writes it. Only
 * that node can pause the pod.
 */
export function followWriter(
  { claim, pods }: Pick<ClaimObserved, "claim" | "pods">,
  volume: PersistentVolume,
): ClaimDecision | undefined {
  const { annotations = {}, name } = claim.metadata;
  if (savedFolderOf(volume) === undefined || volume.spec.nodeAffinity !== undefined) return undefined;
  if (REPLACE_REQUEST in annotations || !mayBackUp(volume)) return undefined;
  const writers = pods
    .filter(({ metadata, status }) => metadata.deletionTimestamp === undefined && status?.phase === "Running")
    .filter((pod) => writableVolumesOf(pod).some((one) => claimNameOf(pod, one) === name));
  // The folder shares its instant with the other volumes of that pod.
  const most = Math.max(...writers.map((pod) => claimNamesOf(pod).length));
  const nodes = writers.filter((pod) => claimNamesOf(pod).length === most).flatMap(({ spec }) => spec.nodeName ?? []);
  const [node] = nodes.toSorted();
  if (node === undefined || nodes.includes(volume.metadata.labels?.[HOSTNAME_LABEL] ?? "")) return undefined;
  const metadata = { ...volume.metadata, labels: { ...volume.metadata.labels, [HOSTNAME_LABEL]: node } };
  return { actions: [{ type: "writeVolume", volume: { ...volume, metadata } }], isWaiting: true };
}
