/**
 * A folder of a machine that a database writes belongs to one project, and so does a written folder within the
 * project's own. Otherwise a second project from the same files, such as staging, would write the data of the first.
 */
import {
  EXCLUSIVE_FOLDER,
  HOSTNAME_LABEL,
  type KubeObject,
  type PersistentVolume,
  VOLUME_ANNOTATIONS,
  podSpecOf,
} from "@trireme/api";
import { isReadOnlyFolder } from "./folders.ts";
import { databaseVolumes, writtenVolumes } from "./writers.ts";

/** A folder that a project can write through a claim. */
export interface WritableFolder {
  /** Empty for a volume that any claim may bind. */
  readonly project: string;
  readonly claim: string;
  readonly path: string;
  /** Without a node, a folder is on all nodes. */
  readonly node?: string | undefined;
}

export interface VolumeFolder extends WritableFolder {
  readonly volume: PersistentVolume;
}

/** Returns the claims and workloads of a project. */
export type ObjectsOf = (project: string) => readonly KubeObject[];

/** Returns the one spelling of a path by which folders are compared. */
export type RealPath = (path: string) => string;

/** Returns the folder that a volume gives to its claim, unless nodes mount it read-only. */
export function writableFolderOf(volume: PersistentVolume): VolumeFolder | undefined {
  const { claimRef = {}, hostPath, local } = volume.spec;
  const path = (hostPath ?? local)?.path;
  if (path === undefined || isReadOnlyFolder(volume)) return undefined;
  return { volume, project: claimRef.namespace ?? "", claim: claimRef.name ?? "", path, node: onlyNodeOf(volume) };
}

function onlyNodeOf({ spec }: PersistentVolume): string | undefined {
  const [term, ...others] = spec.nodeAffinity?.required?.nodeSelectorTerms ?? [];
  const hosts = term?.matchExpressions?.find(({ key, operator }) => key === HOSTNAME_LABEL && operator === "In");
  return others.length === 0 && hosts?.values?.length === 1 ? hosts.values[0] : undefined;
}

/** A project holds a folder from the creation of its volume until the deletion of its claim, also while it is down. */
export function isHeld({ metadata, spec: { claimRef }, status }: PersistentVolume): boolean {
  if (claimRef === undefined) return false;
  return claimRef.uid ? status?.phase !== "Released" : metadata.deletionTimestamp === undefined;
}

/** Returns the writable folders of machines that projects hold. */
export function heldFolders(volumes: readonly PersistentVolume[]): VolumeFolder[] {
  return volumes.flatMap((volume) => (volume.spec.hostPath && isHeld(volume) ? (writableFolderOf(volume) ?? []) : []));
}

/** Returns the folders of other projects that are this folder, a part of it, or around it. */
export function overlappingFolders(
  folder: WritableFolder,
  held: readonly VolumeFolder[],
  realPath: RealPath,
): VolumeFolder[] {
  const withSlash = (path: string): string => realPath(path).replace(/\/?$/, "/");
  const ours = withSlash(folder.path);
  return held.filter(({ node, path, project }) => {
    if (project === folder.project || (node && folder.node && node !== folder.node)) return false;
    const theirs = withSlash(path);
    return ours.startsWith(theirs) || theirs.startsWith(ours);
  });
}

/** Whether a claim's folder belongs to one project. A configuration file that only lacks `:ro` does not. */
export function isExclusiveClaim(claim: string, objects: readonly KubeObject[]): boolean {
  const object = objects.find(({ kind, metadata }) => kind === "PersistentVolumeClaim" && metadata.name === claim);
  if (object === undefined) return false;
  const { annotations = {} } = object.metadata;
  const source = annotations[VOLUME_ANNOTATIONS.source] ?? "";
  if (/^folder:\.(?:[/\n]|$)/.test(source)) return true;
  if (source.startsWith("file:./") && VOLUME_ANNOTATIONS.mounts in annotations) return true;
  return objects.flatMap((one) => podSpecOf(one) ?? []).some((pod) => databaseVolumes(pod).includes(claim));
}

/** The volumes of 0.5.0 have no mark until their project is applied again. */
export function isExclusiveFolder({ claim, project, volume }: VolumeFolder, objectsOf: ObjectsOf): boolean {
  return volume.metadata.annotations?.[EXCLUSIVE_FOLDER] === "true" || isExclusiveClaim(claim, objectsOf(project));
}

/** Whether one of these workloads writes the claim. */
export function writesClaim(objects: readonly KubeObject[], claim: string): boolean {
  const pods = objects.flatMap((one) => podSpecOf(one) ?? []);
  return pods.some((pod) => writtenVolumes(pod, pod.containers).includes(claim));
}

/** Returns the first of the overlapping folders that excludes a new writer: one of the two belongs to one project. */
export function findRival(
  isExclusive: boolean,
  overlapping: readonly VolumeFolder[],
  objectsOf: ObjectsOf,
): VolumeFolder | undefined {
  return overlapping.find((other) => isExclusive || isExclusiveFolder(other, objectsOf));
}

export function describeRival({ path, project }: VolumeFolder): string {
  return `the project ${project} writes ${path}, and a second writer can corrupt the data`;
}

/** Returns the advice that ends the hold of a project on its folder. */
export function adviseHandover({ claim, project, volume: { metadata, spec } }: VolumeFolder): string {
  const commands = spec.claimRef?.uid
    ? `\`tri down -p ${project}\` and \`tri delete volume ${claim} -p ${project}\``
    : `\`tri delete pv ${metadata.name}\``;
  return `if ${project} no longer needs the folder, run ${commands}; the files stay`;
}
