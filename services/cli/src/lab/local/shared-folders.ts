import { existsSync, readFileSync, readdirSync, rmSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { ignoringSync } from "@trireme/base";
import { USERNS_BUNDLE } from "@trireme/machine";
import { writePrivateFile } from "@trireme/pki";
import { tryProgram } from "@trireme/system";
import { STATE_ROOT, clusterNames } from "./state.ts";

/** Machine-wide directories that external tools create on first use. */
const SHARED = ["/run/netns", "/run/containerd/s", "/run/containerd", "/var/lib/cni", USERNS_BUNDLE] as const;
const RECORD = join(STATE_ROOT, "shared-folders.json");

/**
 * Before the first cluster is created, records which shared directories are absent, so that purging the last cluster
 * can remove them.
 */
export function recordSharedFolders(): void {
  if (existsSync(RECORD) || clusterNames().length > 0) return;
  writePrivateFile(RECORD, `${JSON.stringify(SHARED.filter((dir) => !existsSync(dir)))}\n`);
}

/** Removes empty shared directories that were created for clusters, once no cluster is left. */
export async function removeSharedFolders(): Promise<void> {
  if (clusterNames().length > 0 || !existsSync(RECORD)) return;
  const created = JSON.parse(readFileSync(RECORD, "utf8")) as string[];
  for (const dir of created) await removeIfEmpty(dir);
  rmSync(RECORD);
  // It stays if it has other files, or if the user has mounted or linked another disk there.
  ignoringSync(["ENOTEMPTY", "EBUSY", "ENOTDIR"], () => rmdirSync(STATE_ROOT));
}

/** Removes a directory that contains only directories. */
export async function removeIfEmpty(dir: string): Promise<void> {
  if (!existsSync(dir) || !isEmptyTree(dir)) return;
  // `ip netns` bind-mounts this directory onto itself. Leave it in place if it cannot be unmounted.
  if (isMountPoint(dir)) await tryProgram(["umount", dir]);
  if (!isMountPoint(dir)) rmSync(dir, { recursive: true });
}

function isEmptyTree(dir: string): boolean {
  return readdirSync(dir, { withFileTypes: true }).every((it) => it.isDirectory() && isEmptyTree(join(dir, it.name)));
}

function isMountPoint(dir: string): boolean {
  return readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .some((line) => line.split(" ")[1] === dir);
}
