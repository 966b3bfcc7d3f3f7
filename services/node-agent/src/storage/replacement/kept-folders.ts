/** The data that a node no longer serves: from before a switch, or of a volume that is on another node now. */
// oxlint-disable-next-line no-restricted-imports -- renames the folders of volumes
import { mkdir, rename, rmdir, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { type PersistentVolume, type Pod, formatTime } from "@trireme/api";
import { type Cutoff, TriremeError } from "@trireme/base";
import {
  MAX_LOSS,
  MAX_SET_ASIDE,
  type Replacement,
  SET_ASIDE_FOLDER,
  isPinnedElsewhere,
  isRestoredBetween,
  parseSetAsideName,
  replacementOf,
  setAsideName,
} from "@trireme/contracts";
import { ifAbsent } from "../volumes/claim-links.ts";
import { workspacePath } from "../volumes/claims.ts";
import type { Volumes } from "../volumes/volumes.ts";
import { OLD, clean, entriesOf, find, workspaceOf } from "./workspace.ts";

const KEEP_MS = 24 * 3600_000;
/** Bounds the disk space that a tenant can take by repeated restores. */
const MAX_KEPT = 3;
/** The workspace with the folder of a former standby. No request has this id, so no undo returns to it. */
export const STANDBY = "_standby";

export interface NodeFolders {
  readonly node: string;
  readonly localPathRoot: string;
  readonly volumes: Pick<Volumes, "usersOf">;
  /** The pods that are bound to this node. */
  readonly pods: { list(): readonly Pod[] };
  /** Reports the new place of data that only an administrator deletes. */
  readonly onSetAside: (volume: PersistentVolume, path: string) => void;
}

/** When a volume was read: the milliseconds since the epoch, and the revision of the cache. */
export interface Seen {
  readonly now: number;
  readonly revision: number;
}

interface Kept {
  readonly id: string;
  readonly at: number;
}

/** Returns the folders that stay. The oldest does: after several wrong restores, only it has data without a backup. */
function retained(kept: readonly Kept[], cutoff: Cutoff): Kept[] {
  const young = kept.filter(({ at }) => at > cutoff(KEEP_MS)).toSorted((a, b) => a.at - b.at);
  const own = young.filter(({ id }) => id !== STANDBY);
  const surplus = own.filter((_, index) => !(index === 0 || index > own.length - MAX_KEPT));
  return young.filter((one) => !surplus.includes(one));
}

/** Returns the names of the volumes that have workspaces. */
export const volumesWithWorkspaces = (root: string): Promise<string[]> => entriesOf(workspacePath(root, "", ""));

/** Returns the names of the folders that were set aside after failovers. */
export async function leftByFailovers(root: string): Promise<string[]> {
  return (await entriesOf(join(root, SET_ASIDE_FOLDER))).filter(parseSetAsideName).toSorted().slice(0, MAX_SET_ASIDE);
}

/** Whether removing a volume's workspaces frees space on the disk of `root`. */
export async function takesRoomIn(root: string, volume: string): Promise<boolean> {
  const { dev } = await stat(root);
  for (const id of await entriesOf(workspacePath(root, volume, ""))) {
    // `stat` follows the link to a workspace beside its folder, which may be gone.
    if ((await stat(workspacePath(root, volume, id)).catch(ifAbsent(undefined)))?.dev === dev) return true;
  }
  return false;
}

/** Removes a volume's temporary files, and the folders that have expired. */
export async function expire(root: string, volume: string, cutoff: Cutoff): Promise<void> {
  const parent = workspacePath(root, volume, "");
  const ids = await entriesOf(parent);
  const kept: Kept[] = [];
  for (const id of ids) {
    // The rename has set the ctime.
    const at = (await find(join(await workspaceOf(root, volume, id), OLD)))?.ctimeMs;
    if (at !== undefined) kept.push({ id, at });
  }
  const staying = retained(kept, cutoff).map(({ id }) => id);
  for (const id of ids) await clean(root, volume, id, staying.includes(id));
  if (staying.length === 0 && (await find(parent))) await rmdir(parent);
}

/**
 * Moves away this node's folder of a volume that is on another node. If this node took part in that change, the folder
 * is kept as after a switch. Otherwise it may have writes that no backup has, and is never deleted.
 */
export async function setAside(folders: NodeFolders, volume: PersistentVolume, seen: Seen): Promise<void> {
  const { localPathRoot: root, node, volumes } = folders;
  const { name } = volume.metadata;
  const path = join(root, name);
  if (!isPinnedElsewhere(volume, node) || (await find(path)) === undefined) return;
  if ((await volumes.usersOf(path)).length > 0) throw new TriremeError("Conflict", `a pod still uses ${path}`);
  const { kept, lost } = currentRecordOf(volume, seen) ?? {};
  const tookPart = kept?.node === node && !lost?.some((one) => one.node === node);
  const old = tookPart ? join(workspacePath(root, name, kept.id), OLD) : undefined;
  if (old === undefined || (await find(old))) return keepForGood(folders, volume, seen);
  await mkdir(dirname(old), { recursive: true, mode: 0o700 });
  await rename(path, old);
}

/** Moves this node's folder of a volume to where only an administrator deletes it. */
export async function keepForGood(folders: NodeFolders, volume: PersistentVolume, seen: Seen): Promise<void> {
  const [{ localPathRoot: root, node }, { annotations, name }] = [folders, volume.metadata];
  // Such a volume moves unasked, so its owner must hear of the folder even if no record explains it.
  const unexplained = annotations?.[MAX_LOSS] === undefined ? undefined : { node, from: 0, to: seen.now };
  const writes = currentRecordOf(volume, seen)?.lost?.find((one) => one.node === node) ?? unexplained;
  const target = join(root, SET_ASIDE_FOLDER, writes ? setAsideName(name, writes) : `${name}-${formatTime(seen.now)}`);
  await mkdir(dirname(target), { recursive: true, mode: 0o700 });
  await rename(join(root, name), target);
  folders.onSetAside(volume, target);
}

/** A record from before a restore of the cluster's state is about an earlier folder. */
function currentRecordOf(volume: PersistentVolume, { revision }: Seen): Replacement | undefined {
  const record = replacementOf(volume);
  return record && isRestoredBetween(record.revision, revision) ? undefined : record;
}
