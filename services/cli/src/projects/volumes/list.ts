import {
  HOSTNAME_LABEL,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  humanDuration,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { recordOf, snapshotsOf, snapshotsOfClaim, usedBytesOf } from "@trireme/contracts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";
import { formatBytes } from "../../shared/progress.ts";
import { formatTable } from "../../shared/table.ts";

export interface ListedVolume {
  readonly claim: PersistentVolumeClaim;
  readonly volume: PersistentVolume | undefined;
}

/** Returns the claims of one namespace or of all, with their volumes if the user may read them. */
export async function listVolumes(client: ApiClient, namespace?: string): Promise<readonly ListedVolume[]> {
  const [claims, volumes] = await Promise.all([
    client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).list(),
    ignoreForbidden(client.resource<PersistentVolume>(PERSISTENTVOLUMES).list()),
  ]);
  const byName = new Map(volumes?.items.map((volume) => [volume.metadata.name, volume]));
  return claims.items.map((claim) => ({ claim, volume: byName.get(claim.spec.volumeName ?? "") }));
}

/** Formats volumes as a table. `now` is in milliseconds since the epoch. */
export function describeVolumes(volumes: readonly ListedVolume[], now: number): string {
  if (volumes.length === 0) return "no volumes found\n";
  const rows = volumes.map(({ claim, volume }) => {
    const [last] = volume === undefined ? snapshotsOfClaim(claim) : snapshotsOf(volume);
    const used = usedBytesOf(volume ?? claim);
    const storage = volume?.spec.csi?.driver ?? volume?.spec.nfs?.server;
    return [
      claim.metadata.namespace ?? "",
      claim.metadata.name,
      (volume && recordOf(volume).check?.phase) ?? claim.status?.phase ?? "Pending",
      volume?.metadata.labels?.[HOSTNAME_LABEL] ?? (storage ? `(${storage})` : ""),
      used === undefined ? "-" : formatBytes(used),
      volume?.spec.hostPath ? "-" : (volume?.spec.capacity?.["storage"] ?? claim.status?.capacity?.["storage"] ?? ""),
      last === undefined
        ? volume === undefined && claim.spec.volumeName
          ? "unknown"
          : "never"
        : `${humanDuration(now - last.at)} ago`,
      last?.id ?? "",
    ];
  });
  return formatTable([["PROJECT", "VOLUME", "STATUS", "NODE", "USED", "SIZE", "LAST BACKUP", "SNAPSHOT"], ...rows]);
}
