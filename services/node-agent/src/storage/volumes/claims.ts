import { lstat, mkdir, chmod, realpath, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import {
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  containersOf,
} from "@trireme/api";
import { TriremeError, hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Informer } from "@trireme/controller";
import {
  LOCAL_PATH_PROVISIONER,
  SET_ASIDE_FOLDER,
  UPLOAD_FOR,
  type VolumeView,
  hasHadData,
  homeOf,
  isConfirmed,
  isMountPod,
  isPinnedElsewhere,
  membershipIn,
  replacementOf,
  volumeBlockedReason,
} from "@trireme/contracts";
import { claimNameOf, foreignClaimProblem, isBound, nodeCanAccessVolume } from "@trireme/scheduling";
import { syncDirectory } from "@trireme/system";
import { isInside } from "./folders.ts";

/** Resolves PersistentVolumeClaims to their bound PersistentVolumes. */
export interface ClaimSource {
  /** Returns the claim's volume. Throws the same error as kubelet if it has none that this node can access. */
  volumeOf(pod: Pod, claim: string): Promise<PersistentVolume>;
  /** Returns the cluster's PersistentVolumes, including all that pods of this node have mounted. */
  volumes(): Promise<readonly PersistentVolume[]>;
}

const UNCONFIRMED = "the cluster's state was restored, and the nodes have not compared their folders yet";

/** Reads a volume from the API, or returns undefined. Unlike a get, a list also has the revision of the store. */
export async function readVolume(client: Pick<ApiClient, "resource">, name: string): Promise<VolumeView | undefined> {
  const api = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
  const { items, resourceVersion } = await api.list({ fieldSelector: `metadata.name=${name}` });
  return items[0] && { volume: items[0], revision: Number(resourceVersion) };
}

type VolumeCache = Pick<Informer<PersistentVolume>, "hasSynced" | "list" | "revision">;

/** Reads claims and volumes directly from the API, since a cache could be stale when a pod starts. */
export class ApiClaimSource implements ClaimSource {
  private readonly client: ApiClient;
  private readonly node: () => Node | undefined;
  private readonly cache: VolumeCache;
  /** The highest revision of a volume that {@link volumeOf} has returned. */
  private mounted = 0;

  /** `node` returns the local Node object. */
  constructor(client: ApiClient, node: () => Node | undefined, cache: VolumeCache) {
    this.cache = cache;
    this.client = client;
    this.node = node;
  }

  async volumeOf(pod: Pod, name: string): Promise<PersistentVolume> {
    const { namespace = "default" } = pod.metadata;
    const failed = (reason: string): TriremeError =>
      new TriremeError("NotFound", `error processing PVC ${namespace}/${name}: ${reason}`);
    const fetched = <T>(request: Promise<T>): Promise<T> =>
      request.catch((error: unknown) => {
        if (!hasCode(error, "NotFound")) throw error;
        throw failed(`failed to fetch PVC from API server: ${(error as Error).message}`);
      });
    const claims = this.client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
    const claim = await fetched(claims.get(name));
    const foreign = foreignClaimProblem(pod, claim);
    if (foreign !== undefined) throw failed(foreign);
    if (!isBound(claim)) throw failed("PVC is not bound");
    const view = await readVolume(this.client, claim.spec.volumeName ?? "");
    if (view === undefined) throw failed(`PV "${claim.spec.volumeName}" does not exist`);
    const { volume } = view;
    const { claimRef } = volume.spec;
    if (claimRef?.uid !== claim.metadata.uid) {
      throw failed(`PV "${volume.metadata.name}" is bound to another claim: ${claimRef?.namespace}/${claimRef?.name}`);
    }
    const blocked = volumeBlockedReason(volume) ?? (isConfirmed(view) ? undefined : UNCONFIRMED);
    if (blocked !== undefined && pod.metadata.annotations?.[UPLOAD_FOR] !== name && !isMountPod(pod, volume))
      throw failed(blocked);
    const node = this.node();
    // A member has a folder on its own node, which `mountProblem` checks.
    const isMember = volume.spec.local !== undefined && membershipIn(volume, pod) !== undefined;
    if (node !== undefined && !isMember && !nodeCanAccessVolume(volume, node)) {
      throw failed(`MountVolume.NodeAffinity check failed for volume "${volume.metadata.name}"`);
    }
    this.mounted = Math.max(this.mounted, Number(volume.metadata.resourceVersion));
    return volume;
  }

  async volumes(): Promise<readonly PersistentVolume[]> {
    if (this.cache.hasSynced && this.cache.revision >= this.mounted) return this.cache.list();
    return (await this.client.resource<PersistentVolume>(PERSISTENTVOLUMES).list()).items;
  }
}

/** Throws if a container uses a block volume as a file system, or the reverse. */
export function checkVolumeMode(
  pod: Pod,
  claim: string,
  { spec: { volumeMode = "Filesystem" } }: PersistentVolume,
): void {
  const wrong = volumeMode === "Block" ? "volumeMounts" : "volumeDevices";
  for (const { name } of pod.spec.volumes!.filter((volume) => claimNameOf(pod, volume) === claim)) {
    if (!containersOf(pod).some((container) => container[wrong]?.some((use) => use.name === name))) continue;
    throw new TriremeError("Invalid", `volume ${name} has volumeMode ${volumeMode}, but is specified in ${wrong}`);
  }
}

/** Returns a local-path volume's directory, or undefined if it is not a local-path volume on this node. */
export function localPathOf(volume: PersistentVolume, root: string, node: string): string | undefined {
  const { name, annotations } = volume.metadata;
  if (annotations?.["pv.kubernetes.io/provisioned-by"] !== LOCAL_PATH_PROVISIONER) return undefined;
  if (homeOf(volume) !== node) return undefined;
  // The agent writes and deletes this path as root, so accept only the exact path that it would provision.
  return volume.spec.local?.path === join(root, name) && /^[a-z0-9][a-z0-9.-]*$/.test(name)
    ? join(root, name)
    : undefined;
}

/**
 * Creates the directory of a local-path volume. All users may write to it, as in Kubernetes' local-path provisioner.
 */
export async function makeLocalPath(path: string): Promise<void> {
  const found = await lstat(path).catch(() => undefined);
  if (found?.isDirectory()) return;
  await mkdir(path, { recursive: true });
  await chmod(path, 0o777);
  // Once the volume is reported to have data, a missing folder blocks its pods.
  for (const dir of [path, dirname(path), dirname(dirname(path))]) await syncDirectory(dir);
}

/** Returns the path of a local volume that an administrator created, or throws NotFound. */
export async function existingLocalPath(path: string): Promise<string> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined) throw new TriremeError("NotFound", `path "${path}" does not exist on this node`);
  return path;
}

/** Throws if the folder of a volume with data is missing. A database would initialize an empty one. */
export async function checkNotMissing(volume: PersistentVolume, path: string): Promise<void> {
  if (!hasHadData(volume) || (await lstat(path).catch(() => undefined)) !== undefined) return;
  const { name, namespace } = volume.spec.claimRef ?? {};
  const fix = `run \`tri volume restore ${name} -p ${namespace}\`, or start empty with \`mkdir -p -m 777 ${path}\``;
  throw new TriremeError("NotFound", `the volume has had data, but ${path} is missing on its node: ${fix}`);
}

/** Throws if a path is part of a volume that this node may be switching or sending. */
export function checkNotBlocked(path: string, volumes: readonly PersistentVolume[], node: string): void {
  for (const volume of volumes) {
    const folder = (volume.spec.hostPath ?? volume.spec.local)?.path;
    const reason = folder && isInside(path, folder) && !isPinnedElsewhere(volume, node) && volumeBlockedReason(volume);
    if (reason) throw new TriremeError("Conflict", reason);
  }
}

/** The entry of a workspace that the pod of an import mounts. */
export const UPLOAD = "upload";

/** Returns the folder in which a replacement prepares and keeps data. No volume's name begins with `_`. */
export function workspacePath(root: string, volume: string, id: string): string {
  return join(root, SET_ASIDE_FOLDER, volume, id);
}

/** Returns the folder that the pod of an import mounts in place of the volume. */
export async function uploadPath(root: string, volume: PersistentVolume, { metadata }: Pod): Promise<string> {
  const { id = "", phase } = replacementOf(volume) ?? {};
  if (id !== metadata.uid || phase !== "Receiving") throw new TriremeError("NotFound", "the import has not started");
  return realpath(join(workspacePath(root, volume.metadata.name, id), UPLOAD));
}
