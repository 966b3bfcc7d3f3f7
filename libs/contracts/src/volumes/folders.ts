/** The folders of machines that projects mount. Their record is the PersistentVolume, which no tenant can write. */
import { HOSTNAME_LABEL, type PersistentVolume, type ProjectFolder, READ_ONLY_FOLDER } from "@trireme/api";

export const isReadOnlyFolder = ({ metadata, spec }: PersistentVolume): boolean =>
  spec.hostPath !== undefined && metadata.annotations?.[READ_ONLY_FOLDER] === "true";

/** Returns the folders that a project has been given, sorted by the names of their volumes. */
export function projectFolders(project: string, volumes: readonly PersistentVolume[]): ProjectFolder[] {
  const folders = volumes.flatMap((volume) => {
    const { metadata, spec } = volume;
    if (spec.hostPath === undefined || spec.claimRef?.namespace !== project) return [];
    // Without an affinity, all nodes run on one machine.
    const node = spec.nodeAffinity && metadata.labels?.[HOSTNAME_LABEL];
    const { path } = spec.hostPath;
    return { volumeName: metadata.name, path, ...(node && { node }), readOnly: isReadOnlyFolder(volume) };
  });
  return folders.toSorted((a, b) => (a.volumeName < b.volumeName ? -1 : 1));
}
