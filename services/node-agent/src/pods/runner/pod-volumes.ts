import { chmod, chown, mkdir, realpath, rm } from "node:fs/promises";
import { join, resolve } from "node:path";
import { type Container, type Pod, containersOf, parseQuantity } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Cri, DeepPartial, Mount } from "@trireme/cri";
import { EMPTY_TMPFS, isComposeService } from "@trireme/contracts";
import { isOlder, versionOf } from "@trireme/machine";
import { mountTmpfs, unmountAll } from "../../storage/volumes/mounts.ts";
import { mountsOf } from "../../model/spec/cri-config.ts";
import { withImageSources } from "../../model/spec/oci-spec.ts";
import { tmpfsOptions } from "../../model/spec/tmpfs.ts";
import type { BlockDevice } from "../../model/spec/devices.ts";
import type { RuntimePod } from "../../model/facts.ts";
import type { PodHost } from "../../runtime/pod-host.ts";
import { TERMINATION_PATH, terminationFile } from "../../model/termination-file.ts";
import type { PodArchive } from "../records/pod-archive.ts";
import type { LiveFiles } from "../../storage/volumes/live-files.ts";
import type { PreparedVolume } from "../../storage/volumes/plugin.ts";
import type { Volumes } from "../../storage/volumes/volumes.ts";

export interface PodVolumesOptions {
  readonly cri: Pick<Cri, "containerStatus" | "editSpec" | "version">;
  readonly host: PodHost;
  readonly volumes: Volumes;
  readonly live: LiveFiles;
  readonly archive: Pick<PodArchive, "keepLogs">;
}

interface MountSettings {
  readonly attempt: number;
  readonly podIP: string;
  readonly env: ReadonlyMap<string, string>;
  /** The IDs of images by the name of their volume. */
  readonly volumeImages: ReadonlyMap<string, string> | undefined;
}

/** Prepares, mounts and removes the volumes, files and log directories of pods. */
export class PodVolumes {
  private readonly options: PodVolumesOptions;
  /** Prepared volumes by pod UID. */
  private readonly prepared = new Map<string, ReadonlyMap<string, PreparedVolume>>();

  constructor(options: PodVolumesOptions) {
    this.options = options;
  }

  async prepare(pod: Pod): Promise<void> {
    const { host, live, volumes } = this.options;
    await this.requireImageVolumes(pod);
    this.prepared.set(pod.metadata.uid ?? "", await volumes.prepare(pod, host.environmentSources(pod, "")));
    live.follow(pod);
    await Promise.all(containersOf(pod).map((container) => this.makeLogDirectory(pod, container)));
  }

  /** Returns the real paths of a prepared pod's volumes. */
  pathsOf({ metadata: { uid = "" } }: Pod): Promise<string[]> {
    const volumes = [...(this.prepared.get(uid)?.values() ?? [])];
    return Promise.all(volumes.map(async ({ path, remote }) => (remote ? path : realpath(path))));
  }

  /** Writes the pod's /etc/hosts and returns its path on the node. */
  async writeHosts(pod: Pod, podIP: string): Promise<string> {
    const { host, volumes } = this.options;
    return volumes.writeFile(pod.metadata.uid ?? "", "hosts", await host.hostsFile(pod, podIP));
  }

  /** Creates the files that a container instance needs and returns all its mounts. */
  async mount(
    pod: Pod,
    container: Container,
    { attempt, podIP, env, volumeImages }: MountSettings,
  ): Promise<DeepPartial<Mount>[]> {
    const { host, volumes } = this.options;
    const uid = pod.metadata.uid ?? "";
    const files = {
      "/etc/hosts": await this.writeHosts(pod, podIP),
      // Programs detect a container by this file of Docker.
      ...(isComposeService(pod) && { "/.dockerenv": await volumes.writeFile(uid, "dockerenv", "") }),
      [container.terminationMessagePath ?? TERMINATION_PATH]: await volumes.writeFile(
        uid,
        terminationFile(container.name, attempt),
        "",
        0o666,
      ),
    };
    const prepared = await volumes.confirm(pod, host.environmentSources(pod, ""), this.prepared.get(uid) ?? new Map());
    for (const { name } of [...(container.volumeMounts ?? []), ...(container.volumeDevices ?? [])]) {
      await prepared.get(name)?.remote?.check();
    }
    if (attempt > 0 && pod.metadata.annotations?.[EMPTY_TMPFS + container.name] === "true")
      await this.emptyTmpfs(pod, container, prepared);
    for (const { name } of container.volumeMounts ?? []) {
      const { gid = -1, mode, uid: owner = -1 } = tmpfsOptions(pod, name);
      if (owner >= 0 || gid >= 0) await chown(prepared.get(name)!.path, owner, gid);
      if (mode !== undefined) await chmod(prepared.get(name)!.path, mode);
    }
    const subPaths = await volumes.bindSubPaths(uid, container, prepared, env);
    await this.makeLogDirectory(pod, container);
    // As in Docker, a service with `read_only` can write no file that the node adds.
    const isReadOnly = isComposeService(pod) && container.securityContext?.readOnlyRootFilesystem === true;
    return mountsOf(container, prepared, subPaths, files, isReadOnly, volumeImages);
  }

  /**
   * Applies the subPaths of image volumes to a created container, since containerd 2.1 mounts the whole image.
   * Idempotent.
   */
  async bindImages(pod: Pod, container: Container, id: string, env: MountSettings["env"]): Promise<void> {
    const { cri, volumes } = this.options;
    const { volumeMounts = [] } = container;
    const images = new Map<string, PreparedVolume>();
    for (const { containerPath, hostPath, image } of (await cri.containerStatus(id)).mounts) {
      const mount = volumeMounts.find(({ mountPath }) => mountPath === containerPath);
      if (image !== undefined && mount !== undefined) images.set(mount.name, { path: hostPath, readOnly: true });
    }
    const subPaths = await volumes.bindSubPaths(pod.metadata.uid ?? "", container, images, env);
    const sources = volumeMounts.flatMap(({ mountPath, name }, index) =>
      images.has(name) ? [[resolve("/", mountPath), subPaths.get(index) ?? images.get(name)!.path] as const] : [],
    );
    await cri.editSpec(id, (json) => withImageSources(json, new Map(sources)));
  }

  unmount({ uid }: RuntimePod): Promise<void> {
    return this.options.volumes.unmount(uid);
  }

  /** Unmounts the tmpfs and subPaths of a pod that has ended. */
  async release({ uid }: RuntimePod): Promise<void> {
    // First, or the next update would write its Secrets to the disk.
    await this.options.live.drop(uid);
    await this.options.volumes.release(uid);
  }

  /** Returns the block volumes of a container. */
  devices(pod: Pod, container: Container): BlockDevice[] {
    return (container.volumeDevices ?? []).map(({ name, devicePath }) => {
      const volume = this.prepared.get(pod.metadata.uid ?? "")?.get(name);
      // In a file system, a container could create the file of any device. Ephemeral containers are added after `prepare`.
      if (!volume?.isBlock)
        throw new TriremeError("Invalid", `volume ${name} is in volumeDevices, but is no block volume`);
      return { containerPath: devicePath, hostPath: volume.path, permissions: volume.readOnly ? "r" : "rwm" };
    });
  }

  /** Removes a pod's volumes and files, and moves its logs to the archive. Its containers must already be gone. */
  async remove({ uid, namespace, name }: RuntimePod): Promise<void> {
    const { archive, host, live, volumes } = this.options;
    await live.drop(uid);
    await volumes.remove(uid);
    await archive.keepLogs(uid);
    await rm(host.logDirectory(namespace, name, uid), { recursive: true, force: true });
    this.prepared.delete(uid);
  }

  /** An older containerd would ignore the image of a mount. */
  private async requireImageVolumes({ spec }: Pod): Promise<void> {
    const volume = spec.volumes?.find(({ image }) => image !== undefined);
    if (volume === undefined) return;
    const { runtimeVersion } = await this.options.cri.version();
    if (!isOlder(versionOf(runtimeVersion) ?? [0, 0], [2, 1])) return;
    const why = `image volumes need containerd 2.1 or newer, and this node has ${runtimeVersion}`;
    throw new TriremeError("Invalid", `MountVolume.SetUp failed for volume "${volume.name}" : ${why}`);
  }

  /** Mounts a new tmpfs for each volume in memory that only this container has. */
  private async emptyTmpfs(
    pod: Pod,
    container: Container,
    prepared: ReadonlyMap<string, PreparedVolume>,
  ): Promise<void> {
    for (const { name, emptyDir } of pod.spec.volumes ?? []) {
      const users = containersOf(pod).filter(({ volumeMounts }) => volumeMounts?.some((mount) => mount.name === name));
      const path = prepared.get(name)?.path;
      if (emptyDir?.medium !== "Memory" || path === undefined || users.map((one) => one.name).join() !== container.name)
        continue;
      await unmountAll(path);
      await mountTmpfs(path, emptyDir.sizeLimit ? { sizeBytes: parseQuantity(emptyDir.sizeLimit).value } : {});
    }
  }

  private async makeLogDirectory({ metadata }: Pod, container: { readonly name: string }): Promise<void> {
    const { namespace = "default", name, uid = "" } = metadata;
    await mkdir(join(this.options.host.logDirectory(namespace, name, uid), container.name), { recursive: true });
  }
}
