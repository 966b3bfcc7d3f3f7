/**
 * Compares a volume's epoch with the stamps on the nodes, since a restore of the cluster's state can return a record
 * that is older than the folders. Pure.
 */
import { type NewerFolder, type Node, type PersistentVolume, type VolumeData, jsonEqual } from "@trireme/api";
import {
  OUTAGE_MS,
  activeReplacementOf,
  hasCheckedFolders,
  homeOf,
  isConfirmed,
  isPinned,
  newerFolderOn,
  recordOf,
  standbyNodesOf,
  withRecord,
} from "@trireme/contracts";
import { adoptFolder, confirmed } from "./raise.ts";

/** Bounds the nodes that a record and its messages name. */
const MAX_NAMED = 8;

export interface Observed {
  readonly volume: PersistentVolume;
  readonly nodes: readonly Node[];
  /** The revision of the store. */
  readonly revision: number;
  readonly now: number;
}

type Check = NonNullable<VolumeData["check"]>;

/** Returns the volume with its next record, or undefined if that stays. */
export function decideEpoch(observed: Observed): PersistentVolume | undefined {
  const { revision, volume } = observed;
  const { check, confirmedRevision } = recordOf(volume);
  if (!isPinned(volume) || volume.status?.phase !== "Bound") return undefined;
  if (confirmedRevision === undefined) return confirmed(volume, revision);
  if (isConfirmed(observed)) return followHome(observed);
  const next = nextCheck(observed);
  if (next === undefined) return confirmed(followHome(observed) ?? volume, revision);
  return jsonEqual(next, check) ? undefined : withRecord(volume, { check: next });
}

/** The home's own report needs no person, since it gives that node nothing that it lacks. */
function followHome({ nodes, volume }: Observed): PersistentVolume | undefined {
  const home = nodes.find(({ metadata }) => metadata.name === homeOf(volume));
  const folder = home && newerFolderOn(home, volume);
  // A switch stamps its folder one write before the record follows.
  return folder && !activeReplacementOf(volume) ? adoptFolder(volume, home, folder.epoch) : undefined;
}

/** Returns undefined once the home's data counts. */
function nextCheck({ nodes, now, revision, volume }: Observed): Check | undefined {
  const checked = nodes.filter((node) => hasCheckedFolders(node, revision));
  const silent = nodes.filter((node) => !checked.includes(node)).map(({ metadata }) => metadata.name);
  if (silent.length > 0) {
    const waiting = { phase: "Waiting", waitingFor: silent.toSorted().slice(0, MAX_NAMED) } as const;
    // The wait costs nothing until a node with the data is back, so its limit counts from then.
    if ([homeOf(volume), ...standbyNodesOf(volume)].every((name) => silent.includes(name)))
      return conflictAmong(checked, volume) ?? waiting;
    const since = recordOf(volume).check?.since ?? now;
    if (Math.abs(now - since) < OUTAGE_MS) return conflictAmong(checked, volume) ?? { ...waiting, since };
  }
  return conflictAmong(checked, volume);
}

/** A person resolves a conflict. Otherwise a stolen node could take any volume, and the Secrets of its pods. */
function conflictAmong(nodes: readonly Node[], volume: PersistentVolume): Check | undefined {
  const newer = nodes.flatMap((node) => newerFolderOn(node, volume) ?? []).toSorted(byNewest);
  const isContested = newer.some(({ epoch, node }) => epoch === newer[0]!.epoch && node !== homeOf(volume));
  return isContested ? { phase: "Conflict", newer: newer.slice(0, MAX_NAMED) } : undefined;
}

const byNewest = (a: NewerFolder, b: NewerFolder): number => b.epoch - a.epoch || a.node.localeCompare(b.node);

/** Returns the volume after a person has chosen the folder on `node`, or undefined if that is in no conflict. */
export function resolveConflict(volume: PersistentVolume, node: Node): PersistentVolume | undefined {
  const { check } = recordOf(volume);
  if (check?.phase !== "Conflict") return undefined;
  // The conflict was recorded after the restore.
  const revision = Number(volume.metadata.resourceVersion);
  const folder = check.newer?.find((one) => one.node === node.metadata.name);
  if (folder !== undefined) return confirmed(adoptFolder(volume, node, folder.epoch), revision);
  return node.metadata.name === homeOf(volume) ? confirmed(volume, revision) : undefined;
}
