/** Finds this machine among the nodes, and removes the volumes of its folders. */
import { existsSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import {
  HOSTNAME_LABEL,
  type KubeObject,
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import type { Storage } from "@trireme/compose";
import { LOCAL_PATH_ROOT, PART_OF_LABEL, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { mayCreate } from "@trireme/release";
import { type Access, ignoreNotFound } from "../../shared/access/access.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";

/** Returns the folders of all PersistentVolumes, in which pods may have left links. Empty without the permission. */
export async function readMountedFolders({ client }: Access): Promise<string[]> {
  const list = await ignoreForbidden(client.resource<PersistentVolume>(PERSISTENTVOLUMES).list());
  return list?.items.flatMap(({ spec }) => (spec.hostPath ?? spec.local)?.path ?? []) ?? [];
}

export async function findMachine(
  access: Access,
  mayCreateVolumes = () => mayCreate(access.client, PERSISTENTVOLUMES),
): Promise<Storage["machine"]> {
  const { client } = access;
  if (localClusterOf(access) !== undefined) return { node: undefined, canShare: await mayCreateVolumes() };
  const nodes = (await ignoreForbidden(client.resource<Node>(NODES).list()))?.items ?? [];
  const own = nodes.find(isThisMachine)?.metadata;
  if (own === undefined) return undefined;
  const canShare = nodes.length === 1 && (await mayCreateVolumes());
  return { node: own.labels?.[HOSTNAME_LABEL] ?? own.name, canShare };
}

/** A container shares the kernel, and so the boot ID, with its host, but sees neither its ID nor the agent's files. */
function isThisMachine({ metadata, status }: Node): boolean {
  const textOf = (file: string): string => (existsSync(file) ? readFileSync(file, "utf8").trim() : "");
  const root = metadata.annotations?.[LOCAL_PATH_ROOT];
  return (
    root !== undefined &&
    status?.nodeInfo?.bootID === textOf("/proc/sys/kernel/random/boot_id") &&
    (status.nodeInfo.machineID ?? "") === textOf("/etc/machine-id") &&
    // The agent's folder is private, so a user other than root sees only the folders above it.
    (existsSync(dirname(root)) || (process.getuid?.() !== 0 && existsSync(dirname(dirname(root)))))
  );
}

const folderOf = ({ metadata }: KubeObject): string | undefined => metadata.annotations?.[VOLUME_ANNOTATIONS.folder];

const isExport = (claim: KubeObject): boolean =>
  claim.metadata.annotations?.[VOLUME_ANNOTATIONS.nfs] !== undefined &&
  !(claim as PersistentVolumeClaim).spec.storageClassName;

/** Deletes the PersistentVolumes of folders and NFS exports whose claims are gone, if the caller may. The files stay. */
export async function deleteFolderVolumes(
  client: ApiClient,
  project: string,
  claims: readonly KubeObject[],
): Promise<void> {
  for (const claim of claims.filter((one) => folderOf(one) ?? isExport(one))) {
    if (isExport(claim)) printNote(`the files of volume ${claim.metadata.name} stay on its NFS server`);
    const volumes = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
    const name = (claim as PersistentVolumeClaim).spec.volumeName ?? "";
    const volume = name === "" ? undefined : await ignoreForbidden(ignoreNotFound(volumes.get(name)));
    if (!(volume?.spec.hostPath ?? volume?.spec.nfs) || volume.metadata.labels?.[PART_OF_LABEL] !== project) continue;
    await ignoreForbidden(ignoreNotFound(volumes.delete(name)));
  }
}

/** Returns the line to print for a claim that `down` keeps. */
export function describeKept(claim: KubeObject): string {
  const { annotations = {}, name } = claim.metadata;
  const source = annotations[VOLUME_ANNOTATIONS.source] ?? "";
  if (folderOf(claim) && !source.startsWith("docker:"))
    return `volume ${name} is a folder of the machine, which is never deleted`;
  if (isExport(claim)) return `volume ${name} is an NFS export, whose files are never deleted`;
  if (!source.startsWith("anonymous:")) return `volume ${name} is kept; --volumes deletes it`;
  return (
    `volume ${name} is kept, but it is anonymous: as in Docker, the next apply starts with an empty one ` +
    `unless you add --reuse-volume ${name}; --volumes deletes it`
  );
}
