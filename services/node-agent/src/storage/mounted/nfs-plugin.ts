import { isIPv6 } from "node:net";
import { join } from "node:path";
import type { Volume } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { KUBELET_DIR, findProgram } from "@trireme/machine";
import type { VolumeRequest } from "../volumes/plugin.ts";
import { makeMountPoint, removeMountPoint, runChild, unmount } from "./mount-points.ts";
import { type MountedOptions, MountedPlugin, type PodMount, rethrow } from "./mounted-plugin.ts";

const sourceOf = ({ persistent, volume }: VolumeRequest): Volume["nfs"] => (persistent?.spec ?? volume).nfs;

interface NfsOptions extends MountedOptions<PodMount> {
  readonly createKubeletDir: () => Promise<void>;
}

/** Mounts an NFS export once per pod. As in kubelet, fsGroup does not apply. */
export class NfsPlugin extends MountedPlugin<PodMount, NfsOptions> {
  supports(request: VolumeRequest): boolean {
    return sourceOf(request) !== undefined;
  }

  protected plan(request: VolumeRequest): PodMount {
    const { persistent, pod, volume } = request;
    const { server, readOnly = false } = sourceOf(request)!;
    const { name } = persistent?.metadata ?? volume;
    return {
      source: `NFS server ${server}`,
      target: join(KUBELET_DIR, "pods", pod.metadata.uid ?? "", "volumes/kubernetes.io~nfs", name),
      readOnly: readOnly || request.readOnly,
      isBlock: false,
      state: "reserved",
    };
  }

  protected async mount(key: string, mount: PodMount, request: VolumeRequest): Promise<void> {
    const program = findProgram("mount.nfs");
    if (program === undefined) {
      throw new TriremeError("NotFound", "mount.nfs is not installed on this node (apt-get install nfs-common)");
    }
    await this.options.createKubeletDir();
    const path = this.hostPath(mount.target);
    const args = mountArguments(request, path, mount.readOnly);
    await this.options.mounts.set(key, { ...mount, state: "uncertain" });
    if (this.isMounted(mount.target)) return;
    await makeMountPoint(path);
    await runChild([program, ...args], this.signalOf(key)).catch(rethrow(mount.source));
    // With the option `nofail`, the exit code may be 0 after a failure.
    if (!this.isMounted(mount.target)) throw new TriremeError("NotFound", `${mount.source}: nothing was mounted`);
  }

  protected async unmount(key: string, { source, target }: PodMount): Promise<void> {
    await unmount(this.hostPath(target)).catch(rethrow(source));
    await removeMountPoint(this.hostPath(target), 3);
    await this.options.mounts.delete(key);
  }
}

/** The agent retries by itself: a mount in the background could appear after its pod is gone. */
function mountArguments(request: VolumeRequest, target: string, readOnly: boolean): string[] {
  const { server, path } = sourceOf(request)!;
  if (!isIPv6(server) && !/^(\w[\w.-]*|\[[\da-f:.]+\])$/i.test(server)) {
    throw new TriremeError("Invalid", `nfs.server "${server}" is neither a host name nor an IP address`);
  }
  const given = request.persistent === undefined ? ["nosuid"] : (request.persistent.spec.mountOptions ?? []);
  // Root reads the export for backups, and the mounts that a server adds below it inherit only these flags.
  const options = [...given, "nodev", "fg", "retry=0", ...(readOnly ? ["ro"] : [])];
  return [`${isIPv6(server) ? `[${server}]` : server}:${path}`, target, "-o", options.join()];
}
