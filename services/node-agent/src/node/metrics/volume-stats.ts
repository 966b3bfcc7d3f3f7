import { statfs } from "node:fs/promises";
import type { Pod } from "@trireme/api";
import { claimNameOf } from "@trireme/scheduling";
import { type Family, Exposition } from "@trireme/telemetry";
import type { Volumes } from "../../storage/volumes/volumes.ts";

const FAMILIES = [
  ["capacity_bytes", "Size of the volume's file system."],
  ["available_bytes", "Free space for users other than root."],
  ["used_bytes", "Used space."],
  ["inodes", "Inodes of the volume's file system."],
  ["inodes_free", "Free inodes."],
  ["inodes_used", "Used inodes."],
] as const;

/**
 * Renders file system usage for the pods' PVCs. Local-path volumes are plain directories, so they report the usage of
 * the node's whole disk, as in Kubernetes.
 */
export async function renderVolumeStats(volumes: Pick<Volumes, "claimPath">, pods: readonly Pod[]): Promise<string> {
  const claims = await claimsInUse(volumes, pods);
  const stats = await Promise.all([...claims.values()].map(({ path }) => readStats(path)));
  const out = new Exposition();
  for (const [field, [name, help]] of FAMILIES.entries()) {
    const family: Family = out.family(`kubelet_volume_stats_${name}`, "gauge", help);
    for (const [at, { labels }] of [...claims.values()].entries()) {
      const value = stats[at]?.[field];
      if (value !== undefined) family.add(labels, value);
    }
  }
  return out.text();
}

interface ClaimInUse {
  readonly labels: { readonly namespace: string; readonly persistentvolumeclaim: string };
  readonly path: string;
}

async function claimsInUse(
  volumes: Pick<Volumes, "claimPath">,
  pods: readonly Pod[],
): Promise<ReadonlyMap<string, ClaimInUse>> {
  const out = new Map<string, ClaimInUse>();
  for (const pod of pods) {
    const { namespace = "default", uid = "" } = pod.metadata;
    for (const volume of pod.spec.volumes ?? []) {
      const claimName = claimNameOf(pod, volume);
      if (claimName === undefined) continue;
      const path = await volumes.claimPath(uid, volume.name);
      const labels = { namespace, persistentvolumeclaim: claimName };
      if (path !== undefined) out.set(`${namespace}/${claimName}`, { labels, path });
    }
  }
  return out;
}

async function readStats(path: string): Promise<readonly number[] | undefined> {
  const stats = await statfs(path).catch(() => undefined);
  if (stats === undefined) return undefined;
  const { blocks, bsize, bavail, bfree, files, ffree } = stats;
  return [blocks * bsize, bavail * bsize, (blocks - bfree) * bsize, files, ffree, files - ffree];
}
