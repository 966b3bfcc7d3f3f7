/** Keeps a second project from a folder that belongs to one. Projects that share a folder already keep it. */
import { posix } from "node:path";
import {
  CRONJOBS,
  DAEMONSETS,
  DEPLOYMENTS,
  JOBS,
  type KubeObject,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Resource,
  STATEFULSETS,
} from "@trireme/api";
import {
  LOCAL_PATH_FINALIZER,
  PART_OF_LABEL,
  VOLUME_ANNOTATIONS,
  type VolumeFolder,
  adviseHandover,
  describeRival,
  findRival,
  heldFolders,
  isExclusiveFolder,
  isHeld,
  overlappingFolders,
  writableFolderOf,
  writesClaim,
} from "@trireme/contracts";
import type { AdmissionRequest, ClusterReads } from "../registry/admission.ts";
import { forbidden } from "../registry/errors.ts";
import { type AdmissionPlugin, isCore } from "./plugin.ts";

const WORKLOADS = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, JOBS, CRONJOBS] as Resource[];

/**
 * Rejects a write that makes a project a writer of another project's folder. A project gets a folder through a
 * PersistentVolume, and the undo of `down` restores the workloads for a folder that it had.
 */
export const folderOwners: AdmissionPlugin = {
  name: "FolderOwners",
  appliesTo: ({ isUndo, old, resource, subresource }) =>
    subresource === undefined &&
    (isCore(resource, "persistentvolumes") || (isUndo === true && old === undefined && WORKLOADS.includes(resource))),
  validate(request) {
    const { cluster, object, resource } = request;
    const folders = isCore(resource, "persistentvolumes") ? givenFolders(request) : resumedFolders(request);
    const objectsOf = (project: string): KubeObject[] => [
      ...directClaimsOf(cluster, project),
      ...workloadsOf(cluster, project),
      ...(object.metadata.namespace === project ? [object] : []),
    ];
    for (const folder of folders.filter(({ volume }) => !isNamedVolume(volume))) {
      const held = heldFolders(volumesOf(cluster)).filter(
        ({ volume }) => volume.metadata.name !== folder.volume.metadata.name,
      );
      const overlapping = overlappingFolders(folder, held, posix.normalize);
      const rival = findRival(isExclusiveFolder(folder, objectsOf), overlapping, objectsOf);
      if (rival) throw forbidden(resource, object.metadata.name, describeRival(rival), { fix: adviseHandover(rival) });
    }
    return [];
  },
};

/** Returns the folder of a volume that is new, becomes writable, or passes to another claim after its release. */
function givenFolders({ object, old }: AdmissionRequest): VolumeFolder[] {
  const folder = writableFolderOf(object as PersistentVolume);
  const before = old && writableFolderOf(old as PersistentVolume);
  if (folder === undefined) return [];
  if (before?.project !== folder.project) return [folder];
  const isSameClaim = before.volume.spec.claimRef?.uid === folder.volume.spec.claimRef?.uid;
  return isSameClaim || isHeld(before.volume) ? [] : [folder];
}

/** Returns the folders that a workload is the first of its project to write. Their claims may have been deleted. */
function resumedFolders({ cluster, object }: AdmissionRequest): VolumeFolder[] {
  const { namespace = "" } = object.metadata;
  const workloads = workloadsOf(cluster, namespace);
  const folders = volumesOf(cluster).flatMap((volume) => writableFolderOf(volume) ?? []);
  return folders.filter(({ claim, project, volume }) => {
    if (project !== namespace || !writesClaim([object], claim) || writesClaim(workloads, claim)) return false;
    const live = cluster.peek(PERSISTENTVOLUMECLAIMS as Resource, namespace, claim);
    return live === undefined || (live as PersistentVolumeClaim).spec.volumeName === volume.metadata.name;
  });
}

/** Whether the folder is one that the cluster has provisioned, for this project or for one that lends it. */
function isNamedVolume({ metadata, spec }: PersistentVolume): boolean {
  if (metadata.finalizers?.includes(LOCAL_PATH_FINALIZER)) return true;
  const isOfProject = spec.claimRef !== undefined && metadata.labels?.[PART_OF_LABEL] === spec.claimRef.namespace;
  return isOfProject && spec.hostPath?.type === "Directory";
}

/** Only the direct mounts of compose files own folders, so manifests share a hostPath as they do in Kubernetes. */
function directClaimsOf(cluster: ClusterReads, project: string): KubeObject[] {
  const claims = [...cluster.list(PERSISTENTVOLUMECLAIMS as Resource, project)];
  return claims.filter(({ metadata }) =>
    /^(?:file|folder):/.test(metadata.annotations?.[VOLUME_ANNOTATIONS.source] ?? ""),
  );
}

function workloadsOf(cluster: ClusterReads, project: string): KubeObject[] {
  return WORKLOADS.flatMap((resource) => [...cluster.list(resource, project)]);
}

function volumesOf(cluster: ClusterReads): PersistentVolume[] {
  return [...cluster.list(PERSISTENTVOLUMES as Resource)] as PersistentVolume[];
}
