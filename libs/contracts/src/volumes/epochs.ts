/**
 * The rule of whose data counts: a folder is served only if its stamp is the volume's epoch, and any other is set
 * aside. The agent's storage/DESIGN.md has the argument.
 */
import {
  type EndedEpoch,
  FOLDERS_CHECKED,
  NEWER_FOLDERS,
  type NewerFolder,
  type Node,
  type PersistentVolume,
} from "@trireme/api";
import { isRestoredBetween } from "../restore-gap.ts";
import { homeOf, isPinned, recordOf } from "./record.ts";
import { generationOf, placeOn } from "./standbys.ts";

/** Bounds how far one report of a node can raise an epoch. */
const MAX_LEAD = 1_000_000;

/** The mark of a node's folder. */
export interface Stamp {
  readonly epoch: number;
  /** Set once a member of a database with standbys has used the folder. */
  readonly member?: { readonly generation: string; readonly token: string } | undefined;
}

/** A volume, and the revision of the store at which it was read. */
export interface VolumeView {
  readonly volume: PersistentVolume;
  readonly revision: number;
}

/** What a node's folder is to its volume. Only a `Current` one is served. */
export type FolderState =
  | { readonly type: "Current" }
  /** Its data has continued into the present epoch, so it gets that stamp. */
  | { readonly type: "Continued" }
  /** It is of a later epoch than the record. It stays in place until the controller has decided. */
  | { readonly type: "Newer" }
  /** A request has replaced or moved it, with its node taking part. It is kept for the undo of that request. */
  | { readonly type: "Replaced"; readonly request: string }
  /** Another member led last in its generation, so it has no commit of its own. */
  | { readonly type: "Standby" }
  /** The volume has left it while its node was lost, so it may have writes that exist nowhere else. */
  | { readonly type: "Abandoned"; readonly lost: EndedEpoch["lost"] }
  /** The record does not explain it, so it may have the newest data. */
  | { readonly type: "Unknown" };

export const epochOf = (volume: PersistentVolume): number => recordOf(volume).epoch ?? 0;

/** Whether the epoch is of this incarnation of the cluster. A restored record may lack later epochs. */
export function isConfirmed({ volume, revision }: VolumeView): boolean {
  if (!isPinned(volume)) return true;
  const { check, confirmedRevision = Number(volume.metadata.resourceVersion) } = recordOf(volume);
  return check === undefined && !isRestoredBetween(confirmedRevision, revision);
}

/** Returns the stamp that a node's folder has while a pod writes it. */
export function stampFor(volume: PersistentVolume, node: string): Stamp {
  const generation = generationOf(volume);
  const place = placeOn(generation, node);
  return { epoch: epochOf(volume), member: place && { generation: generation!.id, token: place.token } };
}

/** Classifies a node's folder. `view` must have been read after the stamp. */
export function classifyFolder(view: VolumeView, node: string, stamp: Stamp | undefined): FolderState {
  const { volume } = view;
  const isHome = homeOf(volume) === node;
  const current = stampFor(volume, node);
  // No pod has used a folder without a stamp. On the home, it is new, or an administrator has put it there.
  if (stamp === undefined) return { type: isHome ? "Current" : "Unknown" };
  const { epoch, member } = stamp;
  if (epoch < current.epoch) return classifyEnded(recordOf(volume).ended ?? [], node, stamp);
  if (epoch > current.epoch) return { type: mayAdopt(view, node) ? "Newer" : "Unknown" };
  if (member === undefined) return { type: isHome ? "Current" : "Unknown" };
  const isMember = member.generation === current.member?.generation && member.token === current.member.token;
  return { type: isMember ? "Current" : "Unknown" };
}

/**
 * Whether the record can still continue from a newer folder of this node. A confirmed record follows only its home, which
 * may have returned late, and only without standbys, since one node must not void the others.
 */
export function mayAdopt(view: VolumeView, node: string): boolean {
  return !isConfirmed(view) || (homeOf(view.volume) === node && generationOf(view.volume) === undefined);
}

/** Follows a folder through the epochs that have ended since its stamp. */
function classifyEnded(ended: readonly EndedEpoch[], node: string, { epoch, member }: Stamp): FolderState {
  const own = ended.find((one) => one.epoch === epoch);
  if (own === undefined) return { type: "Unknown" };
  if (own.home !== node) {
    // Numbers can repeat after a restore of the cluster's state, and the ids of generations cannot.
    return { type: member !== undefined && member.generation === own.generation ? "Standby" : "Unknown" };
  }
  const last = ended.find((one) => one.epoch >= epoch && (one.home !== node || one.outcome !== "Continued"));
  if (last === undefined) return { type: "Continued" };
  if (last.home !== node) return { type: "Unknown" };
  if (last.outcome === "Abandoned") return { type: "Abandoned", lost: last.lost };
  return last.request === undefined ? { type: "Unknown" } : { type: "Replaced", request: last.request };
}

/** Returns why no pod may start on a volume whose epoch is being checked. */
export function epochCheckProblem(volume: PersistentVolume): string | undefined {
  const { check } = recordOf(volume);
  if (check === undefined) return undefined;
  const silent = (check.waitingFor ?? []).join(", ");
  const nodes = (check.newer ?? []).map(({ node }) => node).join(", ");
  if (check.phase === "Waiting") {
    const found = nodes && `; ${nodes} reported some already`;
    return `the cluster's state was restored: waiting for ${silent} to report newer data${found}`;
  }
  const caution = silent && `there is no report from ${silent}, whose data may be newer still; `;
  const advice = "reports are unverified, so choose the first of these nodes that you trust";
  return `${nodes} reported newer data than the cluster's restored state has on ${homeOf(volume)}; ${caution}${advice}`;
}

/**
 * Returns the command that resolves a volume's conflict, or undefined without one. It names no node, since a stolen
 * node can report any epoch, and would get the volume's pods, Secrets and backups.
 */
export function conflictCommand(volume: PersistentVolume): string | undefined {
  const { check } = recordOf(volume);
  if (check?.phase !== "Conflict") return undefined;
  const { name, namespace } = volume.spec.claimRef ?? {};
  const [newest, second] = check.newer ?? [];
  // The members of a database share an epoch, and a standby may lack the last commits.
  const node = second?.epoch === newest?.epoch ? "NODE_OF_LAST_PRIMARY" : "NODE";
  return `tri volume move ${name} -p ${namespace} --to ${node}`;
}

/** Whether the node has compared its stamps with the records since the last restore of the cluster's state. */
export function hasCheckedFolders({ metadata }: Node, revision: number): boolean {
  const checked = metadata.annotations?.[FOLDERS_CHECKED];
  return checked !== undefined && !isRestoredBetween(Number(checked), revision);
}

/** Returns the value of {@link NEWER_FOLDERS}, given the epochs by volume. */
export function formatNewerFolders(epochs: ReadonlyMap<string, number>): string {
  return [...epochs]
    .map(([volume, epoch]) => `${volume}=${epoch}`)
    .toSorted()
    .join(",");
}

/** Returns the node's folder of a volume, if the node reports a later epoch than the record has. */
export function newerFolderOn({ metadata }: Node, volume: PersistentVolume): NewerFolder | undefined {
  const prefix = `${volume.metadata.name}=`;
  const entry = metadata.annotations?.[NEWER_FOLDERS]?.split(",").find((one) => one.startsWith(prefix));
  const epoch = Number(/=(\d+)$/.exec(entry ?? "")?.[1]);
  const lead = epoch - epochOf(volume);
  return lead > 0 && lead <= MAX_LEAD ? { node: metadata.name, epoch } : undefined;
}
