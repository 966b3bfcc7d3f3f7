import { statfs } from "node:fs/promises";
import { join } from "node:path";
import { type PersistentVolume, parseQuantity } from "@trireme/api";
import { copyMarkOf, isReadOnlyFolder } from "@trireme/extensions";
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

export interface LocalOptions {
  /** Root directory that contains the per-pod directories. */
  readonly root: string;
  readonly claims: ClaimSource;
  /** Name of this node. */
  readonly node: string;
  /** Parent directory of local-path volumes. */
  readonly localPathRoot: string;
}

/** PersistentVolumes that are folders of this node. A pod's use of them ends with the removal of its directory. */
export class LocalPlugin implements VolumePlugin {
  private readonly options: LocalOptions;

  constructor(options: LocalOptions) {
    this.options = options;
  }

  supports({ persistent }: VolumeRequest): boolean {
    return (
      (persistent?.spec.hostPath ?? persistent?.spec.local) !== undefined && persistent?.spec.volumeMode !== "Block"
    );
  }

  async setUp({ persistent, pod, readOnly, volume: { name } }: VolumeRequest): Promise<PreparedVolume> {
    const volume = persistent!;
    const dir = join(this.options.root, pod.metadata.uid ?? "");
    await this.register(volume, dir, name);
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
    await makeLocalPath(own);
    await limitSize(own, parseQuantity(volume.spec.capacity?.["storage"] ?? "0").value);
    return own;
  }
}
