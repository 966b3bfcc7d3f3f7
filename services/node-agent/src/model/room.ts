/** Decides what a node deletes to make room on a disk. Pure. */
import { roomToStart } from "./pressure.ts";

/**
 * All that a node may delete to make room, in the order of deletion. Volumes, backups, unsaved writes and the images
 * that a pod or a deploy needs have no kind, so no request reaches them.
 */
const ORDER = [
  "Garbage",
  "UnusedImage",
  "SpareImage",
  "StagingCopy",
  "Cache",
  "Logs",
  "DeletedVolume",
  "ReplacedData",
] as const;
export type Kind = (typeof ORDER)[number];

/** Something on a disk that may be deleted. `bytes` estimates what that frees. */
export interface Removable {
  readonly kind: Kind;
  readonly bytes: number;
}

/** The last kind that a request deletes in any case, and the last one that it deletes only if its bytes then fit. */
const REACH = {
  /** The periodic check. */
  check: ["SpareImage", "SpareImage"],
  /** The staging copy of a volume. A backup also works without it. */
  staging: ["Garbage", "SpareImage"],
  /** An image that is pushed, or copied ahead of its use. */
  image: ["Garbage", "Cache"],
  /** The image of a pod that is about to start. */
  pod: ["Garbage", "Logs"],
  /** Data that also exists elsewhere: a move, an import, or the backup of another node. */
  copy: ["Garbage", "Cache"],
  /** A clone or a verification. It leaves room for the writes of its pods, since pressure ends an undo. */
  clone: ["Garbage", "Cache"],
  /** A restore, a recovery or a failover. The sizes of images are estimates, so it tries before it refuses. */
  restore: ["Cache", "ReplacedData"],
  /** The disk is below its eviction threshold, and pods are evicted next. */
  pressure: ["ReplacedData", "ReplacedData"],
} as const satisfies Record<string, readonly [always: Kind, ifItFits: Kind]>;
export type Purpose = keyof typeof REACH;

/** Kubelet's thresholds: images are deleted from a usage of HIGH on, until it is below LOW. */
const HIGH = 0.85;
const LOW = 0.8;
const KEEPS_HEADROOM: readonly Purpose[] = ["check", "image", "pod"];
/** Staging copies and clones leave this multiple of the reserve free, so that they bring no node close to eviction. */
export const HEADROOM = 1.25;

/** A file system, in bytes. Below `reserve` free bytes, the node evicts pods. */
export interface Disk {
  readonly total: number;
  readonly free: number;
  readonly reserve: number;
}

/** The free bytes that a request needs before it writes. */
export interface Need {
  readonly purpose: Purpose;
  /** With less, the request does not fit. */
  readonly least: number;
  /** With less, images are deleted, although the request may fit. */
  readonly wanted: number;
}

/** Returns what a write of `bytes` needs. A pod may use most of the reserve, so that a failover works on a short disk. */
export function needOf(purpose: Purpose, bytes: number, { free, reserve, total }: Disk): Need {
  const least = bytes + (purpose === "pod" ? roomToStart(reserve) : reserve * (purpose === "clone" ? HEADROOM : 1));
  const isCrowded = KEEPS_HEADROOM.includes(purpose) && total - free + bytes >= total * HIGH;
  return { purpose, least, wanted: Math.max(least, isCrowded ? bytes + Math.ceil(total - total * LOW) : 0) };
}

/** Whether a plan can have items of this kind. Others need not be measured. */
export const mayReach = ({ least, purpose }: Need, free: number, kind: Kind): boolean =>
  rankOf(kind) <= rankOf(free >= least ? "SpareImage" : REACH[purpose][1]);

export const isUndoData = ({ kind }: Removable): boolean => rankOf(kind) >= rankOf("DeletedVolume");

/**
 * Returns the items to delete, in order, from a disk with `free` bytes. Garbage is always among them. Items of one kind
 * keep their order. The request fits if `need.least` bytes are free afterwards.
 */
export function planRoom<T extends Removable>(need: Need, free: number, items: readonly T[]): T[] {
  const [always, ifItFits] = REACH[need.purpose];
  const upTo = (last: Kind): T[] => items.filter(({ kind }) => rankOf(kind) <= rankOf(last));
  // A request that cannot fit in any case must not cost others their data.
  const canFit = upTo(ifItFits).reduce((sum, { bytes }) => sum + bytes, free) >= need.least;
  const plan: T[] = [];
  let expected = free;
  for (const item of upTo(canFit ? ifItFits : always).toSorted((a, b) => rankOf(a.kind) - rankOf(b.kind))) {
    const goal = rankOf(item.kind) <= rankOf("SpareImage") ? need.wanted : need.least;
    if (item.kind !== "Garbage" && expected >= goal) break;
    plan.push(item);
    expected += item.bytes;
  }
  return plan;
}

const rankOf = (kind: Kind): number => ORDER.indexOf(kind);
