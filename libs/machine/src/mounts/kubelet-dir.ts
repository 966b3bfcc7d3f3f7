/**
 * Storage drivers expect kubelet's directory, and mount volumes in it. The nodes of a local cluster share a machine, so
 * each has its own in its data directory, which its pods get for that hostPath.
 */
import { existsSync, realpathSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { ownsMachine } from "./log-mounts.ts";
import { runTool } from "../tool.ts";
import { mountsBelow, unmountBelow } from "./unmount.ts";

/** The directory as pods and CSI requests name it. */
export const KUBELET_DIR = "/var/lib/kubelet";

/** A node's private directory, or a link that records its use of the machine's. */
const entryOf = (dir: string): string => join(dir, "kubelet");

/** Returns the machine's path of {@link KUBELET_DIR} for the node that this process runs in. */
export function findKubeletDir(dir: string): string {
  return ownsMachine() ? KUBELET_DIR : entryOf(dir);
}

/** Whether a hostPath is in {@link KUBELET_DIR}. Seccomp profiles are excluded: all nodes read those of the machine. */
export function isKubeletPath(path: string): boolean {
  return /^\/var\/lib\/kubelet\/(?!seccomp\/)/.test(`${path}/`);
}

/** Returns the machine's path for a path of a pod or a driver. */
export function mapKubeletPath(path: string, kubeletDir: string): string {
  return isKubeletPath(path) ? `${kubeletDir}${path.slice(KUBELET_DIR.length)}` : path;
}

/** Under systemd all mounts are shared already. The lock prevents a second mount by a concurrent call. */
const SHARE = `umask 027
mkdir -p "$0/plugins" "$0/plugins_registry" "$0/pods"
exec 9<"$0"
flock 9
[ -e "$1" ] || ln -s "$0" "$1"
if findmnt -no PROPAGATION --target "$0" | tail -n 1 | grep -q shared; then exit; fi
mountpoint -q "$0" || mount --rbind "$0" "$0"
mount --make-rshared "$0"`;

/** Creates the directory on a shared mount, so that the mounts of a driver's container reach the node. Idempotent. */
export async function shareKubeletDir(dir: string, kubeletDir: string): Promise<void> {
  await runTool("sh", ["-ec", SHARE, kubeletDir, entryOf(dir)]);
}

/**
 * Unmounts the volumes of a stopped node, and reverts the mount of {@link shareKubeletDir}. A directory that the node
 * has never used may belong to a kubelet, and stays as it is.
 */
export async function unmountKubeletDir(dir: string): Promise<void> {
  if (!existsSync(entryOf(dir))) return;
  const path = realpathSync(entryOf(dir));
  await unmountBelow(path);
  // Another disk is the administrator's mount.
  const isBound = mountsBelow(dirname(path)).includes(path) && statSync(path).dev === statSync(dirname(path)).dev;
  if (isBound) await runTool("umount", ["--lazy", path]);
}

/** Also removes the sockets, and the directory unless it has files: a driver's data may need its empty folders. */
export async function removeKubeletDir(dir: string): Promise<void> {
  await unmountKubeletDir(dir);
  if (!existsSync(entryOf(dir))) return;
  const script = `find "$0" -type s -delete
[ -n "$(find "$0" ! -type d | head -n 1)" ] || find "$0" -mindepth 1 -type d -empty -delete
    mountpoint -q "$0" || rmdir --ignore-fail-on-non-empty "$0"
    [ ! -L "$1" ] || rm "$1"`;
  await runTool("sh", ["-ec", script, realpathSync(entryOf(dir)), entryOf(dir)]);
}
