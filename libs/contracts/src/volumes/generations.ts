/** Which pod may use which folder of a volume with standbys. The scheduler, the agent and the controller share it. */
import {
  COPY_LABEL,
  type Endpoints,
  GENERATION,
  type Node,
  type PersistentVolume,
  type Pod,
  UPLOAD_FOR,
  containersOf,
} from "@trireme/api";
import { isRestoredBetween } from "../restore-gap.ts";
import { type Stamp, classifyFolder } from "./epochs.ts";
import { homeOf } from "./record.ts";
import {
  type Generation,
  type MemberPlace,
  type Membership,
  generationOf,
  lastHolderOf,
  membershipOf,
  ordinalOf,
  placeOn,
} from "./standbys.ts";
import { writtenVolumes } from "./writers.ts";

/** The file that makes PostgreSQL start as a standby. A leader has it before its promotion and after its demotion. */
export const STANDBY_SIGNAL = "standby.signal";

/** Returns undefined also for a member that replicates another claim. */
export function membershipIn({ spec }: PersistentVolume, pod: Pod): Membership | undefined {
  const member = membershipOf(pod);
  return member?.claim === spec.claimRef?.name ? member : undefined;
}

/** Whether the pod copies volumes for `tri volume`, and does not write this volume's folder. */
export function isBystander({ spec: { claimRef } }: PersistentVolume, pod: Pod): boolean {
  const { annotations, labels } = pod.metadata;
  if (annotations?.[UPLOAD_FOR] === claimRef?.name) return true;
  const written = (): string[] => writtenVolumes(pod.spec, containersOf(pod));
  return labels?.[COPY_LABEL] !== undefined && !written().includes(claimRef?.name ?? "");
}

/** Returns why a pod cannot use the volume on any node, given the volume's generation or the lack of one. */
export function generationProblem(volume: PersistentVolume, pod: Pod): string | undefined {
  const generation = generationOf(volume);
  const member = membershipIn(volume, pod);
  if (generation === undefined) return member && "its standbys have not been set up yet";
  if (member?.workload !== generation.workload)
    return isBystander(volume, pod) ? undefined : `only the members of ${generation.workload} may use it`;
  if (generation.phase === "Ending") return "its members are stopping";
  return member.ordinal < generation.members.length ? undefined : `it has only ${generation.members.length} members`;
}

/** Whether an ordinal may run on a node: only on its own, or else on one that no other ordinal has. */
export function mayHostMember(generation: Generation, ordinal: number, { metadata }: Node): boolean {
  const place = generation.members[ordinal];
  if (place) return place.node === metadata.name;
  return !placeOn(generation, metadata.name);
}

/**
 * Returns the place whose folder counts: that of the lock's last holder, or of the seed before the first leader.
 * Returns undefined if the lock is missing, or has had no holder since a restore of the cluster's state.
 */
export function leadingPlace(generation: Generation, lock: Endpoints | undefined): MemberPlace | undefined {
  const holder = lastHolderOf(lock);
  const seed = lock !== undefined && generation.phase === "Starting" ? 0 : undefined;
  return generation.members[(holder ? ordinalOf(generation.workload, holder) : seed) ?? -1] ?? undefined;
}

/** Whether the lock names a holder from before a restore of the cluster's state. Another member may have led since. */
export function isStaleLock(lock: Pick<Endpoints, "metadata">, revision: number): boolean {
  return lastHolderOf(lock) !== undefined && isRestoredBetween(Number(lock.metadata.resourceVersion), revision);
}

/** Returns the nodes other than the home that have had a complete copy in the current generation. */
export function standbyNodesOf(volume: PersistentVolume): string[] {
  const home = homeOf(volume);
  return (generationOf(volume)?.members ?? []).flatMap((one) => (one?.hasCopy && one.node !== home ? one.node : []));
}

/** Returns a sentence on the standbys that have never caught up, if there are any. They may still answer queries. */
export function partialCopiesOf(volume: PersistentVolume): string | undefined {
  const { members = [], workload } = generationOf(volume) ?? {};
  const isPartial = (place: MemberPlace | null): boolean => !!place && !place.hasCopy && place.node !== homeOf(volume);
  const pods = members.flatMap((place, ordinal) => (isPartial(place) ? `${workload}-${ordinal}` : []));
  if (pods.length === 0) return undefined;
  const exec = `tri exec -T -p ${volume.spec.claimRef?.namespace} ${pods[0]}`;
  const dump = `${exec} -- pg_dumpall -h /.trireme/run -U trireme_standbys >dump.sql`;
  return `${pods.join(" and ")} had not caught up, but may have older rows; save them with \`${dump}\``;
}

/** A node's folder of a volume. */
interface NodeFolder {
  readonly node: string;
  readonly stamp: Stamp | undefined;
  readonly exists: boolean;
  /** Whether another pod had it before this one. */
  readonly isTaken: boolean;
}

/** Returns why a pod cannot mount a node's folder of a volume now. The volume's epoch must be confirmed. */
export function mountProblem(volume: PersistentVolume, pod: Pod, folder: NodeFolder): string | undefined {
  const { exists, isTaken, node, stamp } = folder;
  const problem = generationProblem(volume, pod);
  if (problem !== undefined) return problem;
  const isNew = !exists && stamp === undefined;
  const view = { volume, revision: Number(volume.metadata.resourceVersion) };
  if (!isNew && classifyFolder(view, node, stamp).type !== "Current")
    return "its folder on this node is not of the volume's current epoch";
  const member = membershipIn(volume, pod);
  if (member === undefined) return undefined;
  const { id, members } = generationOf(volume)!;
  if (pod.metadata.annotations?.[GENERATION] !== id || members[member.ordinal]?.node !== node)
    return "the pod is not a member on this node yet";
  return isTaken ? "another pod still uses its folder" : undefined;
}
