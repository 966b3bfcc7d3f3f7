import { lstat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { HOSTNAME_LABEL, type PersistentVolume, type Pod, parseQuantity } from "@trireme/api";
import { KeyedMutex, TriremeError, assert, ignoring } from "@trireme/base";
import {
  type Stamp,
  VOLUME_HAS_DATA,
  copyMarkOf,
  epochOf,
  generationProblem,
  hasHadData,
  isPinned,
  isPinnedElsewhere,
  isReadOnlyFolder,
  membershipIn,
  mountProblem,
  stampFor,
} from "@trireme/contracts";
import { bindHostPath, bindIfNested, folderTarget } from "./bind.ts";
import { CLAIMS, FOLDERS, readClaimLink, writeLink } from "./claim-links.ts";
import {
  type ClaimSource,
  checkNotBlocked,
  checkNotMissing,
  existingLocalPath,
  localPathOf,
  makeLocalPath,
} from "./claims.ts";
import { resolveFolder } from "./folders.ts";
import { setGroup } from "./ownership.ts";
import { type PreparedVolume, type VolumePlugin, type VolumeRequest, type VolumeStats, statsOf } from "./plugin.ts";
import { limitSize } from "./quotas.ts";
import { checkHasOnlyFiles } from "./shared-folder.ts";
import { readStamp, stillRunning, writeStamp } from "./stamps.ts";

export interface LocalOptions {
  /** Root directory that contains the per-pod directories. */
  readonly root: string;
  readonly claims: ClaimSource;
  /** Name of this node. */
  readonly node: string;
  /** Parent directory of local-path volumes. */
  readonly localPathRoot: string;
  /** The pods that are bound to this node. */
  readonly pods?: { list(): readonly Pod[] };
}

/** PersistentVolumes that are folders of this node. A pod's use of them ends with the removal of its directory. */
export class LocalPlugin implements VolumePlugin {
  private readonly options: LocalOptions;
  private readonly usersOf: (path: string) => Promise<string[]>;
  /** By volume, so that two pods cannot both find a folder unused. */
  private readonly admissions = new KeyedMutex();

  constructor(options: LocalOptions, usersOf: (path: string) => Promise<string[]>) {
    this.options = options;
    this.usersOf = usersOf;
  }

  supports({ persistent }: VolumeRequest): boolean {
    return (
      (persistent?.spec.hostPath ?? persistent?.spec.local) !== undefined && persistent?.spec.volumeMode !== "Block"
    );
  }

  async setUp({ persistent, pod, readOnly, volume: { name } }: VolumeRequest): Promise<PreparedVolume> {
    const dir = join(this.options.root, pod.metadata.uid ?? "");
    const volume = await this.admissions.run(persistent!.metadata.name, () => this.admit(persistent!, pod, dir, name));
    const path = await this.persistentPath(volume, dir, name);
    if (volume.spec.hostPath !== undefined && copyMarkOf(volume)) await checkHasOnlyFiles(path);
    if (volume.spec.hostPath === undefined && !readOnly) await setGroup(pod, path);
    return { path, readOnly: readOnly || isReadOnlyFolder(volume) };
  }

  /** A folder reports the usage of its whole disk, as in Kubernetes. */
  async stats(uid: string, volume: string): Promise<VolumeStats | undefined> {
    const path = await readClaimLink(join(this.options.root, uid), volume);
    return path === undefined ? undefined : statfs(path).then(statsOf, () => undefined);
  }

  /** Registers a pod that may have this node's folder, and stamps the folder. Returns the volume with that folder. */
  private async admit(volume: PersistentVolume, pod: Pod, dir: string, name: string): Promise<PersistentVolume> {
    const { localPathRoot: root, node } = this.options;
    const path = join(root, volume.metadata.name);
    const isMember = membershipIn(volume, pod) !== undefined;
    const own = isMember && isPinnedElsewhere(volume, node) ? standbyVolume(volume, node, path) : volume;
    // A folder of the machine belongs to its user, so it is neither stamped nor set aside.
    const isManaged = isPinned(own) && (own.spec.hostPath ?? own.spec.local)?.path === path;
    await this.checkFolder(volume, pod, isManaged);
    await this.register(own, dir, name);
    // Only the pod's link excludes a switch, and one may have ended since the first check.
    const stamp = await this.checkFolder(volume, pod, isManaged);
    const isOfEpoch = stamp === undefined || stamp.epoch === epochOf(volume);
    assert(!isManaged || isOfEpoch, "a folder is mounted only if its stamp is the volume's epoch");
    if (isManaged && (isMember || stamp === undefined))
      await writeStamp(root, volume.metadata.name, isMember ? stampFor(volume, node) : { epoch: epochOf(volume) });
    return own;
  }

  /** Throws Conflict unless the pod may have this node's folder of the volume. Returns the folder's stamp. */
  private async checkFolder(volume: PersistentVolume, pod: Pod, isManaged: boolean): Promise<Stamp | undefined> {
    const { localPathRoot: root, node, pods } = this.options;
    const path = join(root, volume.metadata.name);
    // In this order, because a folder is moved away before its stamp is removed.
    const stamp = await readStamp(root, volume.metadata.name);
    const exists = (await ignoring("ENOENT", lstat(path))) !== undefined;
    const users = membershipIn(volume, pod) ? stillRunning(await this.usersOf(path), pods?.list() ?? []) : [];
    const isTaken = users.length > 0 && !users.includes(pod.metadata.uid ?? "");
    const folder = { node, stamp, exists, isTaken };
    const problem = isManaged ? mountProblem(volume, pod, folder) : generationProblem(volume, pod);
    if (problem) throw new TriremeError("Conflict", `volume ${volume.spec.claimRef?.name} is not ready: ${problem}`);
    return stamp;
  }

  /** Makes the pod one of the users of a volume. A switch either finds the link, or the last check fails. */
  private async register(volume: PersistentVolume, dir: string, name: string): Promise<void> {
    const { claims, node } = this.options;
    const path = (volume.spec.hostPath ?? volume.spec.local)?.path;
    if (path === undefined) return;
    const all = await claims.volumes();
    checkNotBlocked(path, all, node);
    await checkNotMissing(volume, path);
    await writeLink(dir, FOLDERS, name, (await resolveFolder(path, all)).path);
    checkNotBlocked(path, await claims.volumes(), node);
  }

  /** Returns a persistent volume's host path. Links it first, so that `pathsInUse` sees the volume. */
  private async persistentPath(volume: PersistentVolume, dir: string, name: string): Promise<string> {
    const { hostPath: plain, local } = volume.spec;
    const { claims } = this.options;
    const target = folderTarget(dir, name);
    if (plain !== undefined) return bindHostPath(plain, await claims.volumes(), target);
    const own = localPathOf(volume, this.options.localPathRoot, this.options.node);
    const path = own ?? (await bindIfNested(local!.path, "Directory", await claims.volumes(), target));
    await writeLink(dir, CLAIMS, name, path);
    if (own === undefined) return existingLocalPath(path);
    const exists = (await ignoring("ENOENT", lstat(own))) !== undefined;
    assert(exists || !hasHadData(volume), "a volume that has had data never gets an empty folder");
    await makeLocalPath(own);
    await limitSize(own, parseQuantity(volume.spec.capacity?.["storage"] ?? "0").value);
    return own;
  }
}

/** Returns the volume as if it were at `path` on this node. A standby copies the leader, so its folder may be missing. */
function standbyVolume({ metadata, spec }: PersistentVolume, node: string, path: string): PersistentVolume {
  const { [VOLUME_HAS_DATA]: _, ...annotations } = metadata.annotations ?? {};
  return {
    metadata: { ...metadata, annotations, labels: { [HOSTNAME_LABEL]: node } },
    spec: { ...spec, local: { path } },
  };
}
