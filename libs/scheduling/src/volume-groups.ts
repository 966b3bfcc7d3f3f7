import type { PersistentVolume, Pod } from "@trireme/api";
import { boundVolumesOf } from "./volumes.ts";

/** Groups bound volumes that are connected through the pods that mount them. */
export function groupByPods(volumes: readonly PersistentVolume[], pods: readonly Pod[]): PersistentVolume[][] {
  let groups = volumes.map((volume) => [volume]);
  for (const pod of pods) {
    const used = groups.filter((group) => boundVolumesOf(pod, group).length > 0);
    if (used.length > 1) groups = [...groups.filter((group) => !used.includes(group)), used.flat()];
  }
  return groups;
}
