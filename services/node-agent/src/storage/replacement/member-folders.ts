/** The folders that the members of a database with standbys leave behind. */
// oxlint-disable-next-line no-restricted-imports -- renames the folders of volumes
import { mkdir, rename } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { PersistentVolume } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { STANDBY_SIGNAL, folderKind, isPinnedElsewhere } from "@trireme/contracts";
import { runProgram } from "@trireme/system";
import { workspacePath } from "../volumes/claims.ts";
import { readStamp, removeStamp, stillRunning } from "../volumes/stamps.ts";
import { type NodeFolders, STANDBY, keepForGood, setAside } from "./kept-folders.ts";
import { OLD, clean, find, flush } from "./workspace.ts";

/**
 * Leaves this node's folder of a volume in place only if it is a current member's, or the home's plain folder. Throws
 * Conflict while a pod uses a folder that has to change. `revision` is that of the cache that had the volume.
 */
export async function settle(folders: NodeFolders, volume: PersistentVolume, now: number, revision = 0): Promise<void> {
  const { localPathRoot: root, node, pods, volumes } = folders;
  const { name, resourceVersion } = volume.metadata;
  const [path, stamp] = [join(root, name), await readStamp(root, name)];
  if (stamp === undefined) return setAside(folders, volume, { now, revision });
  const found = folderKind(volume, node, stamp.id);
  // A volume can be deleted before its generation has ended.
  const isDeleted = volume.metadata.deletionTimestamp !== undefined && volume.status?.phase === "Released";
  const kind = found === "member" && isDeleted ? (isPinnedElsewhere(volume, node) ? "standby" : "leader") : found;
  if (kind === "member" || Math.max(revision, Number(resourceVersion)) < stamp.revision) return;
  if (stillRunning(await volumes.usersOf(path), pods.list()).length > 0)
    throw new TriremeError("Conflict", `a pod still uses ${path}`);
  if (await find(path)) {
    if (kind === "leader") await runProgram(["find", path, "-xdev", "-type", "f", "-name", STANDBY_SIGNAL, "-delete"]);
    else if (kind === "standby") await retire(root, name);
    else await keepForGood(folders, volume, { now, revision });
    await flush(root);
  }
  await removeStamp(root, name);
  await setAside(folders, volume, { now, revision });
}

/** Keeps a standby's folder as long as one from before a switch. It replaces an earlier one, which bounds the space. */
async function retire(root: string, name: string): Promise<void> {
  const target = join(workspacePath(root, name, STANDBY), OLD);
  await clean(root, name, STANDBY, false);
  await mkdir(dirname(target), { recursive: true, mode: 0o700 });
  await rename(join(root, name), target);
}
