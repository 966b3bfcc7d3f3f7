import type { PersistentVolume, PersistentVolumeClaim } from "@trireme/api";
import { isSavedVolume } from "@trireme/contracts";
import type { Informers } from "./informers.ts";

/** A claim, with the volume that is bound to it. */
export interface Bound {
  readonly claim: PersistentVolumeClaim;
  readonly volume: PersistentVolume | undefined;
}

/** Returns the claims of a namespace by name. A tenant can name any volume in a claim, so the volume must agree. */
export function boundClaims({ claims, volumes }: Informers, namespace: string): Map<string, Bound> {
  return new Map(
    claims.list(namespace).map((claim) => {
      const volume = volumes.get("", claim.spec.volumeName ?? "");
      return [
        claim.metadata.name,
        { claim, volume: volume?.spec.claimRef?.uid === claim.metadata.uid ? volume : undefined },
      ];
    }),
  );
}

/** Returns the claims that the backups of a namespace include. */
export function savedVolumes(caches: Informers, namespace: string) {
  return [...boundClaims(caches, namespace).values()].flatMap(({ claim, volume }) =>
    volume && isSavedVolume(volume) ? { claim, volume } : [],
  );
}
