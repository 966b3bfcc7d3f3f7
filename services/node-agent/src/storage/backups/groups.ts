import { join } from "node:path";
import { type PersistentVolume, type Pod, isPodTerminal } from "@trireme/api";
import { claimNameOf, claimNamesOf, writableVolumesOf } from "@trireme/scheduling";

const pathOf = ({ spec }: PersistentVolume): string | undefined => spec.hostPath?.path ?? spec.local?.path;
const isInside = (path: string | undefined, folder: string | undefined): boolean =>
  path !== undefined && folder !== undefined && join(path, "/").startsWith(join(folder, "/"));

export function mounts(pod: Pod, { spec: { claimRef } }: PersistentVolume): boolean {
  return pod.metadata.namespace === claimRef?.namespace && claimNamesOf(pod).includes(claimRef?.name ?? "");
}

/**
 * Returns the pods that can write to the group, also through another volume of `all` whose folder overlaps. A pod's
 * own hostPath counts only inside of a volume: a monitor that mounts the root is not paused for every backup.
 */
export function writersOf(
  group: readonly PersistentVolume[],
  all: readonly PersistentVolume[],
  pods: readonly Pod[],
): Pod[] {
  const paths = group.map(pathOf);
  const overlapping = all.filter((one) =>
    paths.some((path) => isInside(path, pathOf(one)) || isInside(pathOf(one), path)),
  );
  const claims = new Set(
    [...group, ...overlapping].map(({ spec: { claimRef } }) => `${claimRef?.namespace}/${claimRef?.name}`),
  );
  const isWriter = (pod: Pod): boolean =>
    writableVolumesOf(pod).some((volume) => {
      if (volume.hostPath !== undefined) return paths.some((path) => isInside(volume.hostPath?.path, path));
      return claims.has(`${pod.metadata.namespace}/${claimNameOf(pod, volume) ?? ""}`);
    });
  return pods.filter((pod) => !isPodTerminal(pod) && isWriter(pod));
}

/**
 * Returns the pods of other namespaces that cannot write to the group. A pause does not read their mappings, with which
 * any pod could prolong it until the backup fails.
 */
export function unrelatedPods(
  group: readonly PersistentVolume[],
  all: readonly PersistentVolume[],
  pods: readonly Pod[],
): Pod[] {
  const writers = writersOf(group, all, pods);
  return pods.filter(
    (pod) =>
      pod.metadata.namespace !== group[0]?.spec.claimRef?.namespace &&
      !writers.includes(pod) &&
      !pod.spec.volumes?.some(({ hostPath }) => hostPath),
  );
}
