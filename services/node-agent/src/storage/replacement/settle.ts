/** Applies the rule of whose data counts to this node's folder of a volume. */
// oxlint-disable-next-line no-restricted-imports -- renames the folders of volumes
import { mkdir, rename, rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { PersistentVolume, Pod } from "@trireme/api";
import { type Clock, TriremeError, assert } from "@trireme/base";
import {
  type FolderState,
  STANDBY_SIGNAL,
  type Stamp,
  type VolumeView,
  classifyFolder,
  epochOf,
  homeOf,
  isPermanentId,
  isPinned,
  permanentId,
  recordOf,
  replacementOf,
} from "@trireme/contracts";
import { runProgram } from "@trireme/system";
import { workspacePath } from "../volumes/claims.ts";
import { readStamp, removeStamp, stillRunning, writeStamp } from "../volumes/stamps.ts";
import type { Volumes } from "../volumes/volumes.ts";
import { STANDBY } from "./kept-folders.ts";
import { OLD, clean, entriesOf, find, flush } from "./workspace.ts";

export interface NodeFolders {
  readonly node: string;
  readonly localPathRoot: string;
  readonly volumes: Pick<Volumes, "usersOf">;
  /** The pods that are bound to this node. */
  readonly pods: { list(): readonly Pod[] };
  /** Reads a volume from the API. Returns undefined if it does not exist. */
  readonly readVolume: (name: string) => Promise<VolumeView | undefined>;
  /** Reports the new place of data that only an administrator deletes. */
  readonly onSetAside: (volume: PersistentVolume, path: string) => void;
  readonly clock: Pick<Clock, "now">;
}

type Change = Exclude<FolderState, { type: "Current" | "Newer" }>;

/** Returns the state of a folder that has to change. Pure. */
function changeOf(view: VolumeView, node: string, stamp: Stamp | undefined): Change | undefined {
  const { volume } = view;
  // A switch moves the folder and raises its stamp before the record follows.
  if (!isPinned(volume) || replacementOf(volume)?.phase === "Switching") return undefined;
  const state = classifyFolder(view, node, stamp);
  if (state.type === "Newer") return undefined;
  // Only a complete switch raises the stamp of a torn folder.
  if (state.type === "Continued" && recordOf(volume).isTorn) return undefined;
  if (state.type !== "Current") return state;
  // A volume can be deleted before its generation has ended.
  const isDeleted = volume.metadata.deletionTimestamp !== undefined && volume.status?.phase === "Released";
  if (!isDeleted || stamp?.member === undefined) return undefined;
  return { type: homeOf(volume) === node ? "Continued" : "Standby" };
}

/**
 * Stamps the folder if its data has continued into the volume's epoch, and sets it aside if that data no longer counts.
 * Throws Conflict while a pod uses a folder that has to change. `cached` is the last known state of the volume.
 */
export async function settle(folders: NodeFolders, cached: VolumeView): Promise<void> {
  const { localPathRoot: root, node } = folders;
  const { deletionTimestamp, name } = cached.volume.metadata;
  const path = join(root, name);
  const stamp = await readStamp(root, name);
  const exists = (await find(path)) !== undefined;
  if ((!exists && stamp === undefined) || changeOf(cached, node, stamp) === undefined) return;
  // The stamp may be newer than the cache.
  const view = (await folders.readVolume(name)) ?? (deletionTimestamp ? cached : undefined);
  const change = view && changeOf(view, node, stamp);
  if (view === undefined || change === undefined) return;
  if (!exists) return removeStamp(root, name);
  if (change.type === "Continued") return carryOver(folders, view.volume, stamp);
  await checkUnused(folders, path);
  // A backup or a move has created this folder, before any pod.
  if (stamp === undefined && (await entriesOf(path)).length === 0) return rmdir(path);
  await setAside(folders, view.volume, stamp, change);
  await removeStamp(root, name);
}

async function checkUnused({ pods, volumes }: NodeFolders, path: string): Promise<void> {
  if (stillRunning(await volumes.usersOf(path), pods.list()).length > 0)
    throw new TriremeError("Conflict", `a pod still uses ${path}`);
}

async function carryOver(folders: NodeFolders, volume: PersistentVolume, stamp: Stamp | undefined): Promise<void> {
  const { localPathRoot: root } = folders;
  const { name } = volume.metadata;
  if (stamp?.member !== undefined) {
    const path = join(root, name);
    await checkUnused(folders, path);
    await runProgram(["find", path, "-xdev", "-type", "f", "-name", STANDBY_SIGNAL, "-delete"]);
    await flush(root);
  }
  await writeStamp(root, name, { epoch: epochOf(volume) });
}

async function setAside(
  folders: NodeFolders,
  volume: PersistentVolume,
  stamp: Stamp | undefined,
  change: Change,
): Promise<void> {
  const { clock, localPathRoot: root } = folders;
  const { deletionTimestamp, name } = volume.metadata;
  const placeOf = (id: string): string => join(workspacePath(root, name, id), OLD);
  // A standby's folder replaces an earlier one, which bounds the space.
  if (change.type === "Standby") await clean(root, name, STANDBY, false);
  const wanted = setAsideId(change, clock.now());
  const id = (await find(placeOf(wanted))) ? setAsideId({ type: "Unknown" }, clock.now()) : wanted;
  assert((await find(placeOf(id))) === undefined, "a folder that is set aside replaces no other");
  const hasEnded = deletionTimestamp !== undefined || (stamp !== undefined && stamp.epoch < epochOf(volume));
  assert(hasEnded || isPermanentId(id), "only a folder of an epoch that has ended expires");
  await mkdir(dirname(placeOf(id)), { recursive: true, mode: 0o700 });
  await rename(join(root, name), placeOf(id));
  await flush(root);
  if (isPermanentId(id)) folders.onSetAside(volume, placeOf(id));
}

/** The id determines how long a folder stays. Only one whose writes all exist elsewhere, or were discarded, expires. */
function setAsideId(change: Change, now: number): string {
  switch (change.type) {
    case "Replaced":
      return change.request;
    case "Standby":
      return STANDBY;
    case "Abandoned":
      return permanentId(change.lost ?? { to: now });
    default:
      return permanentId({ from: 0, to: now });
  }
}
