/** Reads what a cluster holds of a project's data, and offers this machine's folders to its pods. */
import { existsSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import {
  CRONJOBS,
  DAEMONSETS,
  DEPLOYMENTS,
  HOSTNAME_LABEL,
  JOBS,
  type KubeObject,
  NAMESPACES,
  NETWORKPOLICIES,
  NODES,
  type NetworkPolicy,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  SELFSUBJECTACCESSREVIEWS,
  STATEFULSETS,
  STORAGECLASSES,
  type SelfSubjectAccessReview,
  type StorageClass,
} from "@trireme/api";
import { hasCode } from "@trireme/base";
import { type ApiClient, type ResourceRef } from "@trireme/client";
import {
  type Conversion,
  type NodeFolder,
  type Storage,
  folderModeChanges,
  serviceName,
  sharedVolumesOf,
} from "@trireme/compose";
import {
  LOCAL_PATH_ROOT,
  PART_OF_LABEL,
  READ_ONLY_FOLDER,
  VOLUME_ANNOTATIONS,
  clusterSettings,
  defaultPodSecurity,
} from "@trireme/extensions";
import { type Deployed, listMembers, readSettings } from "@trireme/release";
import { type Access, ignoreNotFound } from "../access/access.ts";
import { localClusterOf } from "../local/api.ts";
import { printNote } from "../objects/output.ts";
import { ignoreForbidden } from "../objects/scope.ts";
import { readFolders, warnOfNestedFolders } from "../users/pod-security.ts";

export interface StorageOptions {
  readonly hasNamedVolumes?: boolean;
  readonly hasExports?: boolean;
  readonly reuseVolume?: readonly string[];
  readonly switchVolumes?: readonly string[];
  readonly kept?: Storage["kept"];
}

const WORKLOADS = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, JOBS, CRONJOBS];

export async function readStorage(
  access: Access,
  namespace: string,
  { claims, members }: Pick<Deployed, "claims" | "members">,
  options: StorageOptions,
): Promise<Storage> {
  const { client } = access;
  let review: Promise<boolean> | undefined;
  const mayCreate = (): Promise<boolean> => (review ??= mayCreateVolumes(client));
  const [machine, shared, policies, folders] = await Promise.all([
    findMachine(access, mayCreate),
    options.hasNamedVolumes ? ignoreForbidden(readSharedVolumes(client, mayCreate)) : undefined,
    client.resource<NetworkPolicy>(NETWORKPOLICIES, namespace).list(),
    readFolders(client, namespace),
  ]);
  return {
    machine,
    shared,
    canMountNfs: options.hasExports && (await mayCreate()),
    claims,
    policies: policies.items,
    folders,
    workloads: WORKLOADS.flatMap(({ kind }) => members.filter((one) => one.kind === kind)),
    kept: options.kept,
    reuse: options.reuseVolume,
    switched: options.switchVolumes?.map(serviceName),
  };
}

export async function readClasses(client: ApiClient): Promise<readonly StorageClass[] | undefined> {
  return (await ignoreForbidden(client.resource<StorageClass>(STORAGECLASSES).list()))?.items;
}

/** Only administrators share volumes between projects. */
async function readSharedVolumes(client: ApiClient, mayCreate: () => Promise<boolean>): Promise<Storage["shared"]> {
  const all = async <T extends KubeObject>(resource: ResourceRef, labelSelector = "") =>
    (await client.resource<T>(resource).list({ labelSelector })).items;
  const [claims, volumes, pods, namespaces, settings, isAllowed] = await Promise.all([
    all<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, PART_OF_LABEL),
    all<PersistentVolume>(PERSISTENTVOLUMES),
    all<Pod>(PODS, PART_OF_LABEL),
    all(NAMESPACES),
    readSettings(client),
    mayCreate(),
  ]);
  const defaults = defaultPodSecurity(settings ?? clusterSettings(undefined));
  return isAllowed ? sharedVolumesOf({ claims, volumes, pods, namespaces, defaults }) : [];
}

/** Returns the folders of all PersistentVolumes, in which pods may have left links. Empty without the permission. */
export async function readMountedFolders({ client }: Access): Promise<string[]> {
  const list = await ignoreForbidden(client.resource<PersistentVolume>(PERSISTENTVOLUMES).list());
  return list?.items.flatMap(({ spec }) => (spec.hostPath ?? spec.local)?.path ?? []) ?? [];
}

export async function findMachine(
  access: Access,
  mayCreate = () => mayCreateVolumes(access.client),
): Promise<Storage["machine"]> {
  const { client } = access;
  if (localClusterOf(access) !== undefined) return { node: undefined, canShare: await mayCreate() };
  const nodes = (await ignoreForbidden(client.resource<Node>(NODES).list()))?.items ?? [];
  const own = nodes.find(isThisMachine)?.metadata;
  if (own === undefined) return undefined;
  const canShare = nodes.length === 1 && (await mayCreate());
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

async function mayCreateVolumes(client: ApiClient): Promise<boolean> {
  const spec = { resourceAttributes: { verb: "create", resource: PERSISTENTVOLUMES.resource } };
  const review = await client
    .resource<SelfSubjectAccessReview>(SELFSUBJECTACCESSREVIEWS)
    .create({ metadata: { name: "" }, spec });
  return review.status?.allowed === true;
}

/**
 * Creates a PersistentVolume for each new claim that is a folder of this machine. The paths come from the caller's
 * file, never from the history or from annotations, which the users of the namespace can write.
 */
export async function createFolderVolumes(client: ApiClient, { name, objects, volumes }: Conversion): Promise<void> {
  const persistentVolumes = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
  for (const { claim, folder, isReadOnly } of volumes) {
    if (!folder?.isNew) continue;
    const object = objects.find(({ kind, metadata }) => kind === "PersistentVolumeClaim" && metadata.name === claim);
    const volume = folderVolume(name, object as PersistentVolumeClaim, folder);
    if (isReadOnly) volume.metadata.annotations = { [READ_ONLY_FOLDER]: "true" };
    await persistentVolumes.create(volume).catch((thrown: unknown) => {
      if (!hasCode(thrown, "AlreadyExists")) throw thrown;
      // The name contains the path, so this volume was released by an earlier claim for the same folder.
      const body = { spec: { claimRef: { uid: null, resourceVersion: null } } };
      return persistentVolumes.patch(volume.metadata.name, { type: "merge", body });
    });
  }
  if (volumes.some(({ folder }) => folder?.isNew)) await warnOfNestedFolders(client, name);
}

/** Creates or updates the PersistentVolumes of NFS exports. Does nothing if the caller may not create volumes. */
export async function createNfsVolumes(client: ApiClient, { volumes }: Conversion): Promise<void> {
  const wanted = volumes.flatMap(({ nfs }) => nfs ?? []);
  if (wanted.length === 0 || !(await mayCreateVolumes(client))) return;
  const api = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
  for (const { metadata, spec } of wanted) {
    const live = await ignoreNotFound(api.get(metadata.name));
    // Without the UID of a deleted claim, a released volume binds again.
    const claimRef = live?.status?.phase === "Bound" ? live.spec.claimRef! : spec.claimRef!;
    await (live ? api.update({ ...live, spec: { ...live.spec, ...spec, claimRef } }) : api.create({ metadata, spec }));
  }
}

/** Gives the folders the modes of the file. Returns the volumes of those that must stay writable for now. */
export async function setFolderModes(client: ApiClient, { name, volumes }: Conversion): Promise<string[]> {
  if (!volumes.some(({ folder }) => folder)) return [];
  const [folders, workloads] = await Promise.all([readFolders(client, name), listMembers(client, name, WORKLOADS)]);
  const changes = folderModeChanges(volumes, folders, workloads);
  for (const { path, readOnly, volumeName, writer } of changes) {
    const body = { metadata: { annotations: { [READ_ONLY_FOLDER]: readOnly ? "true" : null } } };
    if (writer !== undefined) printNote(`${path} stays writable until ${writer} mounts it read-only`);
    else await client.resource<PersistentVolume>(PERSISTENTVOLUMES).patch(volumeName, { type: "merge", body });
  }
  return changes.flatMap(({ volumeName, writer }) => (writer === undefined ? [] : volumeName));
}

/** Nodes neither delete, chown nor limit a hostPath volume. They create a missing folder, as Docker does. */
function folderVolume(
  project: string,
  { metadata, spec }: PersistentVolumeClaim,
  { isBorrowed, node, path }: NodeFolder,
): PersistentVolume {
  const matchExpressions = [{ key: HOSTNAME_LABEL, operator: "In", values: [node ?? ""] }];
  return {
    metadata: {
      name: spec.volumeName!,
      labels: { [PART_OF_LABEL]: project, ...(node !== undefined && { [HOSTNAME_LABEL]: node }) },
    },
    spec: {
      accessModes: spec.accessModes!,
      capacity: spec.resources!.requests!,
      claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace: project, name: metadata.name },
      persistentVolumeReclaimPolicy: "Retain",
      hostPath: { path, ...(isBorrowed && { type: "Directory" }) },
      ...(node !== undefined && { nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } } }),
    },
  };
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
