import type { KubeObject, ProjectFolder } from "@trireme/api";
import type { ProjectVolume } from "../conversion.ts";
import { liveMounts } from "../convert/existing.ts";

/**
 * Returns the folders whose mode differs from the file, with the file's mode. They are matched by path, since tenants
 * can write claims. A folder must stay writable while it has a `writer`, to which a failed release would return.
 */
export function folderModeChanges(
  volumes: readonly ProjectVolume[],
  folders: readonly ProjectFolder[],
  workloads: readonly KubeObject[],
): (ProjectFolder & { readonly writer: string | undefined })[] {
  const writers = liveMounts(workloads).filter(({ isReadOnly }) => !isReadOnly);
  return folders.flatMap((live) => {
    const own = volumes.filter(
      ({ folder, isReadOnly }) => isReadOnly !== undefined && folder?.path === live.path && folder.node === live.node,
    );
    const readOnly = own.every(({ isReadOnly }) => isReadOnly);
    if (own.length === 0 || readOnly === live.readOnly) return [];
    const writer = writers.find(({ volume }) =>
      own.some((one) => one.claim === volume.persistentVolumeClaim?.claimName),
    );
    return { ...live, readOnly, writer: readOnly ? writer?.service : undefined };
  });
}
