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
  isRestoredBetween,
  mayAdopt,
  mayBeBoundAgain,
  newerFolderOn,
  recordOf,
  standbyNodesOf,
  withRecord,
} from "@trireme/contracts";
import { adoptFolder, confirmed, raiseEpoch } from "./raise.ts";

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
  if (!isPinned(volume) || mayBeBoundAgain(volume, revision)) return undefined;
  if (isConfirmed(observed)) {
    if (confirmedRevision === undefined)
      return volume.status?.phase === "Bound" ? confirmed(volume, revision) : undefined;
    return mayAdopt(observed, homeOf(volume)) ? followHome(observed) : undefined;
  }
  const next = nextCheck(observed);
  if (next === undefined) return confirmed(followHome(observed) ?? volume, revision);
  return jsonEqual(next, check) ? undefined : withRecord(volume, { check: next });
}

/** Adopts the home's newer folder. That needs no confirmation, since the node gains no access. */
function followHome({ nodes, volume }: Observed): PersistentVolume | undefined {
  const home = nodes.find(({ metadata }) => metadata.name === homeOf(volume));
  const folder = home && newerFolderOn(home, volume);
  // A switch stamps its folder one write before the record follows.
  return folder && !activeReplacementOf(volume) ? adoptFolder(volume, home, folder.epoch) : undefined;
}

/** Returns undefined once the home's data counts. */
function nextCheck(observed: Observed): Check | undefined {
  const { nodes, revision, volume } = observed;
  const operation = activeReplacementOf(volume);
  // The restored operation fails, or completes the switch that explains a newer stamp.
  if (operation !== undefined) return { phase: "Waiting", waitingFor: [operation.node] };
  const checked = nodes.filter((node) => hasCheckedFolders(node, revision));
  const silent = nodes.filter((node) => !checked.includes(node)).map(({ metadata }) => metadata.name);
  const waitingFor = silent.toSorted().slice(0, MAX_NAMED);
  const newer = contestedFolders(checked, volume);
  // The wait costs nothing until a node with the data is back, so its limit counts from then.
  const isDataAway = !newer && [homeOf(volume), ...standbyNodesOf(volume)].every((name) => silent.includes(name));
  const wait = nextWait(observed, waitingFor, isDataAway);
  if (newer === undefined) return wait;
  // A choice waits too, since the first node to report may not have the newest folder.
  const present = presentCheck(volume, revision);
  if (wait !== undefined && present?.phase !== "Conflict") return { ...wait, newer };
  // The start of the wait stays, so that no report begins it again.
  const { since, revision: began = revision } = present ?? {};
  return {
    phase: "Conflict",
    newer,
    revision: began,
    ...(since !== undefined && { since }),
    ...(waitingFor.length > 0 && { waitingFor }),
  };
}

/** Returns undefined once all nodes have reported, or their time is up. */
function nextWait({ now, revision, volume }: Observed, waitingFor: string[], isDataAway: boolean): Check | undefined {
  if (waitingFor.length === 0) return undefined;
  const present = presentCheck(volume, revision);
  const waiting = { phase: "Waiting", waitingFor, revision: present?.revision ?? revision } as const;
  const { since = isDataAway ? undefined : now } = present ?? {};
  if (since === undefined) return waiting;
  return Math.abs(now - since) < OUTAGE_MS ? { ...waiting, since } : undefined;
}

/** Returns the check that has begun since the last restore. A restored record may have the expired wait of another. */
function presentCheck(volume: PersistentVolume, revision: number): Check | undefined {
  const { check } = recordOf(volume);
  return isRestoredBetween(check?.revision ?? 0, revision) ? undefined : check;
}

/**
 * Returns the newer folders, if the newest is not only on the home. Only a person resolves such a conflict. Otherwise a
 * stolen node could take any volume, and the Secrets of its pods. A folder stays in it after the removal of its node.
 */
function contestedFolders(nodes: readonly Node[], volume: PersistentVolume): NewerFolder[] | undefined {
  const reported = nodes.flatMap((node) => newerFolderOn(node, volume) ?? []);
  const byNode = new Map([...(recordOf(volume).check?.newer ?? []), ...reported].map((one) => [one.node, one]));
  const newer = [...byNode.values()].toSorted(byNewest);
  const isContested = newer.some(({ epoch, node }) => epoch === newer[0]!.epoch && node !== homeOf(volume));
  return isContested ? newer.slice(0, MAX_NAMED) : undefined;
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
  return node.metadata.name === homeOf(volume) ? confirmed(rejectNewer(volume, node, check), revision) : undefined;
}

/**
 * Continues from the home's folder. An election needs all members but one, so the generation ends if two standbys may
 * lose their folders. A single report ends none, since it may be false, and a standby may have the last commits.
 */
function rejectNewer(volume: PersistentVolume, home: Node, { newer = [], waitingFor = [] }: Check): PersistentVolume {
  const doubtful = [...newer.map(({ node }) => node), ...waitingFor];
  if (standbyNodesOf(volume).filter((name) => doubtful.includes(name)).length < 2) return volume;
  // The home may have missed its report, so its folder continues with the recorded epoch or with the reported one.
  return adoptFolder(raiseEpoch(volume, { outcome: "Continued" }), home, newer[0]!.epoch);
}
