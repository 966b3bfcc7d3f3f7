import type { Pod } from "@trireme/api";
import { claimNameOf } from "@trireme/scheduling";
import { type Family, Exposition } from "@trireme/telemetry";
import type { VolumeStats } from "../../storage/volumes/plugin.ts";
import type { Volumes } from "../../storage/volumes/volumes.ts";

const FAMILIES = [
  ["capacity_bytes", "capacityBytes", "Size of the volume's file system."],
  ["available_bytes", "availableBytes", "Free space for users other than root."],
  ["used_bytes", "usedBytes", "Used space."],
  ["inodes", "inodes", "Inodes of the volume's file system."],
  ["inodes_free", "inodesFree", "Free inodes."],
  ["inodes_used", "inodesUsed", "Used inodes."],
] as const;

/** An entry of a pod's `volume` list in `/stats/summary`. */
export interface MeasuredVolume extends VolumeStats {
  readonly name: string;
  readonly pvcRef?: { readonly name: string; readonly namespace: string };
}

/** Returns the usage of the pods' volumes by pod uid. */
export async function measureVolumes(
  volumes: Pick<Volumes, "stats">,
  pods: readonly Pod[],
): Promise<Map<string, MeasuredVolume[]>> {
  const out = new Map<string, MeasuredVolume[]>();
  for (const pod of pods) {
    const { namespace = "default", uid = "" } = pod.metadata;
    for (const volume of pod.spec.volumes ?? []) {
      const claim = claimNameOf(pod, volume);
      const stats = (claim ?? volume.csi ?? volume.nfs) && (await volumes.stats(uid, volume.name));
      if (!stats) continue;
      const entry = { ...stats, name: volume.name, ...(claim !== undefined && { pvcRef: { name: claim, namespace } }) };
      out.set(uid, [...(out.get(uid) ?? []), entry]);
    }
  }
  return out;
}

/** Renders the usage of the pods' claims, once per claim. */
export async function renderVolumeStats(volumes: Pick<Volumes, "stats">, pods: readonly Pod[]): Promise<string> {
  const all = [...(await measureVolumes(volumes, pods)).values()].flat();
  const claims = new Map(all.map((one) => [JSON.stringify(one.pvcRef), one]));
  const out = new Exposition();
  for (const [name, field, help] of FAMILIES) {
    const family: Family = out.family(`kubelet_volume_stats_${name}`, "gauge", help);
    for (const { pvcRef, [field]: value } of claims.values()) {
      if (pvcRef && value !== undefined)
        family.add({ namespace: pvcRef.namespace, persistentvolumeclaim: pvcRef.name }, value);
    }
  }
  return out.text();
}
