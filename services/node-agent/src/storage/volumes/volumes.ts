import { chmod, lstat, mkdir, open, readdir, stat, writeFile as write } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Container, PersistentVolume, Pod, Volume } from "@trireme/api";
import { parseQuantity } from "@trireme/api";
import { KeyedMutex, TriremeError, errorFrom, hasCode } from "@trireme/base";
import { UPLOAD_FOR } from "@trireme/contracts";
import { KUBELET_DIR, isKubeletPath, mapKubeletPath, mapLogPath, shareKubeletDir } from "@trireme/machine";
import { claimNameOf } from "@trireme/scheduling";
import type { EnvironmentSources, KeyValues } from "../../model/spec/environment.ts";
import { subPathOf } from "../../model/spec/cri-config.ts";
import { isWritten, writeAtomically } from "./atomic-files.ts";
import { bindHostPath, bindSubPath, folderTarget } from "./bind.ts";
import { CLAIMS, FOLDERS, ifAbsent, linksOf, readClaimLink } from "./claim-links.ts";
import { checkVolumeMode, existingLocalPath, uploadPath } from "./claims.ts";
import type { ConfigSource } from "../../cluster/config-source.ts";
import { isInside, resolveFolder } from "./folders.ts";
import { type LocalOptions, LocalPlugin } from "./local-plugin.ts";
import { MemoryBudget } from "./memory-budget.ts";
import { mountTmpfs, removeTree, unmountAll } from "./mounts.ts";
import { giveToGroup, setGroup } from "./ownership.ts";
import type { ConfigLookup } from "./payload.ts";
import { configRefs, isProjected, payloadOf, tokenProjections } from "./payload.ts";
import { limitSize } from "./quotas.ts";
import type { PreparedVolume, VolumePlugin, VolumeRequest, VolumeStats } from "./plugin.ts";
import type { TokenSource } from "./tokens.ts";

/** Default read limit, equal to Kubernetes' maximum termination message size. */
const MAX_READ_BYTES = 4096;
/**
 * Size of a projected volume's tmpfs. A volume holds up to 32 MiB plus page overhead, and needs twice the space
 * during an update.
 */
const SECRET_TMPFS_BYTES = 72 * 1024 * 1024;

export interface VolumesOptions extends LocalOptions {
  /** The plugins other than that for local folders. */
  readonly plugins?: readonly VolumePlugin[] | undefined;
  readonly config: ConfigSource;
  readonly tokens: TokenSource;
  /** The directory that pods get for the hostPath /var/log, if it is another one. */
  readonly varLog?: string | undefined;
  /** Likewise for /var/lib/kubelet. */
  readonly kubeletDir?: string;
}

/** Creates and removes the volumes of pods. A pod's volumes and files are in `<root>/<uid>`. */
export class Volumes {
  private readonly options: VolumesOptions;
  /** A pod's tasks run serially, since concurrent writers would delete each other's files. */
  private readonly tasks = new KeyedMutex();
  private readonly listeners: (() => void)[] = [];
  private readonly plugins: readonly VolumePlugin[];

  constructor(options: VolumesOptions) {
    this.options = options;
    this.plugins = [new LocalPlugin(options, (path) => this.usersOf(path)), ...(options.plugins ?? [])];
  }

  /** Creates all volumes of a pod and returns them by name. Idempotent. */
  prepare(pod: Pod, sources: EnvironmentSources): Promise<ReadonlyMap<string, PreparedVolume>> {
    return this.tasks.run(pod.metadata.uid ?? "", () => this.prepareAll(pod, sources));
  }

  /**
   * Returns the volumes for a new container of a prepared pod. Prepares them again if the folder of a claim has gone
   * missing, since the runtime would create an empty one.
   */
  async confirm(
    pod: Pod,
    sources: EnvironmentSources,
    prepared: ReadonlyMap<string, PreparedVolume>,
  ): Promise<ReadonlyMap<string, PreparedVolume>> {
    for (const volume of (pod.spec.volumes ?? []).filter((one) => claimNameOf(pod, one) !== undefined)) {
      const { path, remote } = prepared.get(volume.name) ?? {};
      const isMissing = path !== undefined && !remote && (await stat(path).catch(ifAbsent(undefined))) === undefined;
      if (isMissing) return this.prepare(pod, sources);
    }
    return prepared;
  }

  /** Updates the files of ConfigMap, Secret, projected and downwardAPI volumes. */
  refresh(pod: Pod, sources: EnvironmentSources, lookup: ConfigLookup): Promise<void> {
    const { uid = "" } = pod.metadata;
    return this.tasks.run(uid, async () => {
      const dir = join(this.dirOf(uid), "volumes");
      const budget = await MemoryBudget.of(pod, dir);
      for (const volume of (pod.spec.volumes ?? []).filter(isProjected)) {
        await this.writeProjected(volume, join(dir, volume.name), pod, sources, lookup, budget);
      }
    });
  }

  /** Bind-mounts a container's subPaths. Returns their host paths, keyed by volumeMount index. */
  async bindSubPaths(
    uid: string,
    container: Container,
    volumes: ReadonlyMap<string, PreparedVolume>,
    env: ReadonlyMap<string, string>,
  ): Promise<ReadonlyMap<number, string>> {
    const out = new Map<number, string>();
    for (const [index, mount] of (container.volumeMounts ?? []).entries()) {
      const volume = volumes.get(mount.name);
      const sub = subPathOf(mount, env);
      if (volume === undefined || sub === "") continue;
      const target = join(this.dirOf(uid), "subpaths", mount.name, container.name, String(index));
      if (volume.remote === undefined) await bindSubPath(volume, sub, target);
      out.set(index, (await volume.remote?.bindSubPath(sub, container.name, index)) ?? target);
    }
    return out;
  }

  /** Writes an agent-managed pod file, such as /etc/hosts, and returns its host path. */
  async writeFile(uid: string, name: string, text: string, mode = 0o644): Promise<string> {
    const path = join(this.dirOf(uid), "files", name);
    await mkdir(dirname(path), { recursive: true });
    await write(path, text, { mode });
    // The umask may have removed permissions that the container's user needs.
    if (mode !== 0o644) await chmod(path, mode);
    return path;
  }

  /** Reads up to `maxBytes` from an agent-managed pod file. Returns "" if it does not exist. */
  async readFile(uid: string, name: string, maxBytes = MAX_READ_BYTES): Promise<string> {
    const handle = await open(join(this.dirOf(uid), "files", name), "r").catch(() => undefined);
    if (handle === undefined) return "";
    try {
      const { buffer, bytesRead } = await handle.read(Buffer.alloc(maxBytes), 0, maxBytes, 0);
      return buffer.toString("utf8", 0, bytesRead);
    } finally {
      await handle.close();
    }
  }

  /** Unmounts everything in the directory of a pod. */
  release(uid: string): Promise<void> {
    return this.tasks.run(uid, () => unmountAll(this.dirOf(uid)));
  }

  /** Removes the directory of a pod. */
  async remove(uid: string): Promise<void> {
    await this.tasks.run(uid, () => removeTree(this.dirOf(uid)));
    for (const listener of this.listeners) listener();
  }

  /** Calls `listener` whenever a pod's directory has been removed. */
  onRemove(listener: () => void): void {
    this.listeners.push(listener);
  }

  /** UIDs of all pods that have a directory. */
  uids(): Promise<string[]> {
    return directoriesIn(this.options.root);
  }

  /** Returns the paths of the persistent volumes used by pods that have not been cleaned up yet. */
  async pathsInUse(): Promise<ReadonlySet<string>> {
    const paths = new Set<string>();
    for (const uid of await this.uids()) for (const path of await linksOf(this.dirOf(uid), CLAIMS)) paths.add(path);
    return paths;
  }

  /** Returns the uids of the pods that use a path or a part of it through a claim, until they are cleaned up. */
  async usersOf(path: string): Promise<string[]> {
    const real = (await resolveFolder(path, [])).path;
    const users = [];
    for (const uid of await this.uids()) {
      const links = [...(await linksOf(this.dirOf(uid), FOLDERS)), ...(await linksOf(this.dirOf(uid), CLAIMS))];
      if (links.some((one) => isInside(one, real))) users.push(uid);
    }
    return users;
  }

  /** Unmounts a pod's NFS and CSI volumes. Their plugins do so by themselves for a pod that is gone. */
  async unmount(uid: string): Promise<void> {
    await Promise.all(this.plugins.map(async (plugin) => plugin.tearDown?.(uid)));
  }

  /** Returns the usage of a pod's persistent, NFS or CSI volume, if it is known. */
  async stats(uid: string, volume: string): Promise<VolumeStats | undefined> {
    return (await Promise.all(this.plugins.map((plugin) => plugin.stats(uid, volume)))).find(Boolean);
  }

  private dirOf(uid: string): string {
    if (!/^[\w-]+$/.test(uid)) throw new TriremeError("Invalid", `pod uid "${uid}" is not a valid file name`);
    return join(this.options.root, uid);
  }

  private async prepareAll(pod: Pod, sources: EnvironmentSources): Promise<Map<string, PreparedVolume>> {
    const dir = this.dirOf(pod.metadata.uid ?? "");
    await mkdir(join(dir, "files"), { recursive: true });
    const { data, unavailable } = await this.readConfig(pod);
    const budget = await MemoryBudget.of(pod, join(dir, "volumes"));
    const writeFiles = async (volume: Volume, path: string): Promise<void> => {
      try {
        const needs = configRefs({ ...pod, spec: { ...pod.spec, volumes: [volume] } });
        if (unavailable !== undefined && needs.length > 0) throw unavailable;
        await this.writeProjected(volume, path, pod, sources, ({ kind, name }) => data.get(`${kind}/${name}`), budget);
      } catch (error) {
        // Existing files stay unchanged while no apiserver is available.
        if (!isUnavailable(error) || !(await isWritten(path))) throw error;
      }
    };
    const out = new Map<string, PreparedVolume>();
    // The runtime mounts images.
    for (const volume of (pod.spec.volumes ?? []).filter(({ image }) => image === undefined)) {
      try {
        out.set(volume.name, await this.prepareOne(volume, pod, dir, writeFiles));
      } catch (thrown) {
        const error = errorFrom(thrown);
        const message = `MountVolume.SetUp failed for volume "${volume.name}" : ${error.message}`;
        throw new TriremeError(error.code, message, { cause: error });
      }
    }
    return out;
  }

  /**
   * Reads the ConfigMaps and Secrets that the pod's volumes reference. If no apiserver is reachable, returns the data
   * read so far and the error as `unavailable`.
   */
  private async readConfig(pod: Pod): Promise<{ data: Map<string, KeyValues | undefined>; unavailable?: unknown }> {
    const data = new Map<string, KeyValues | undefined>();
    for (const { kind, name } of configRefs(pod)) {
      try {
        data.set(`${kind}/${name}`, await this.options.config.get(kind, pod.metadata.namespace ?? "default", name));
      } catch (error) {
        if (!isUnavailable(error)) throw error;
        return { data, unavailable: error };
      }
    }
    return { data };
  }

  private async prepareOne(
    volume: Volume,
    pod: Pod,
    dir: string,
    writeFiles: (volume: Volume, path: string) => Promise<void>,
  ): Promise<PreparedVolume> {
    const path = join(dir, "volumes", volume.name);
    if (volume.hostPath !== undefined) {
      // Such pods must also start after a reboot without apiservers.
      const others = await this.options.claims.volumes().catch((error: unknown) => {
        if (!isUnavailable(error)) throw error;
        return [];
      });
      const { root, varLog = "/var/log", kubeletDir = KUBELET_DIR } = this.options;
      if (isKubeletPath(volume.hostPath.path)) await shareKubeletDir(dirname(root), kubeletDir);
      const source = { ...volume.hostPath, path: mapKubeletPath(mapLogPath(volume.hostPath.path, varLog), kubeletDir) };
      return { path: await bindHostPath(source, others, folderTarget(dir, volume.name)), readOnly: false };
    }
    if (volume.emptyDir !== undefined) {
      await emptyDir(path, volume.emptyDir.medium === "Memory", volume.emptyDir.sizeLimit);
      await setGroup(pod, path);
      return { path, readOnly: false };
    }
    if (isProjected(volume)) {
      await writeFiles(volume, path);
      return { path, readOnly: true };
    }
    const claim = claimNameOf(pod, volume);
    // A claim is set up once, even if several volumes of the pod name it.
    const same = claim === undefined ? [volume] : pod.spec.volumes!.filter((one) => claimNameOf(pod, one) === claim);
    const request = { pod, volume: same[0]!, persistent: undefined, readOnly: same.every(isReadOnlyClaim) };
    const prepared =
      (await this.find(request)) ??
      (await (claim === undefined ? this.setUp(request) : this.prepareClaim(request, claim, dir)));
    return { ...prepared, readOnly: prepared.readOnly || isReadOnlyClaim(volume) };
  }

  private async find({ pod, volume }: VolumeRequest): Promise<PreparedVolume | undefined> {
    const found = this.plugins.map(async (plugin) => plugin.find?.(pod.metadata.uid ?? "", volume.name));
    return (await Promise.all(found)).find(Boolean);
  }

  private setUp(request: VolumeRequest): Promise<PreparedVolume> {
    const { persistent, volume } = request;
    const plugin = this.plugins.find((one) => one.supports(request));
    if (plugin !== undefined) return plugin.setUp(request);
    if (persistent !== undefined) {
      throw new TriremeError("Invalid", `PV "${persistent.metadata.name}" has a type that this node does not support`);
    }
    const kind = Object.keys(volume).find((key) => key !== "name") ?? "nothing";
    throw new TriremeError(
      "Invalid",
      `volumes of kind ${kind} are not supported: use emptyDir, hostPath, configMap, secret, downwardAPI, projected, image, nfs, csi, ephemeral or persistentVolumeClaim`,
    );
  }

  private async prepareClaim(request: VolumeRequest, claim: string, dir: string): Promise<PreparedVolume> {
    const { pod, readOnly } = request;
    let volume: PersistentVolume;
    try {
      volume = await this.options.claims.volumeOf(pod, claim);
    } catch (error) {
      // With no apiserver available, reuse the recorded path. A volume that is in use cannot have been deleted.
      const known = isUnavailable(error) ? await readClaimLink(dir, request.volume.name) : undefined;
      if (known === undefined) throw error;
      // The runtime would create a missing folder.
      return { path: await existingLocalPath(known), readOnly };
    }
    checkVolumeMode(pod, claim, volume);
    if (pod.metadata.annotations?.[UPLOAD_FOR] === claim)
      return { path: await uploadPath(this.options.localPathRoot, volume, pod), readOnly };
    return this.setUp({ ...request, persistent: volume });
  }

  private async writeProjected(
    volume: Volume,
    path: string,
    pod: Pod,
    sources: EnvironmentSources,
    lookup: ConfigLookup,
    budget: MemoryBudget,
  ): Promise<void> {
    const tokens = new Map<object, string>();
    for (const projection of tokenProjections(volume)) {
      tokens.set(projection, await this.options.tokens.get(pod, projection));
    }
    const files = payloadOf(volume, pod, sources, lookup, (projection) => tokens.get(projection) ?? "");
    // As in kubelet, ConfigMap volumes are stored on disk and the other types on tmpfs.
    if (volume.configMap === undefined) {
      budget.reserve(volume.name, files);
      await mountTmpfs(path, { sizeBytes: SECRET_TMPFS_BYTES, noSwap: true });
    }
    const gid = pod.spec.securityContext?.fsGroup;
    await writeAtomically(path, files, async (fresh) => {
      if (gid !== undefined) await giveToGroup(fresh, gid, { readOnly: true });
    });
  }
}

const isReadOnlyClaim = (volume: Volume): boolean => volume.persistentVolumeClaim?.readOnly ?? false;

/** Whether the error means that no apiserver was reachable, as opposed to the object not existing. */
function isUnavailable(error: unknown): boolean {
  return hasCode(error, "ServiceUnavailable") || hasCode(error, "Timeout");
}

async function emptyDir(dir: string, inMemory: boolean, sizeLimit: string | undefined): Promise<void> {
  if (inMemory) {
    return mountTmpfs(dir, sizeLimit === undefined ? {} : { sizeBytes: parseQuantity(sizeLimit).value });
  }
  if ((await lstat(dir).catch(() => undefined)) === undefined) {
    await mkdir(dir, { recursive: true });
    await chmod(dir, 0o777);
  }
  if (sizeLimit !== undefined) await limitSize(dir, parseQuantity(sizeLimit).value);
}

async function directoriesIn(dir: string): Promise<string[]> {
  const entries = await readdir(dir, { withFileTypes: true }).catch(ifAbsent([]));
  return entries.filter((entry) => entry.isDirectory()).map((entry) => entry.name);
}
