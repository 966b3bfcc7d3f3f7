/** Selects the revision and the backups for a copy, or the reason for refusing it. Pure. */
import {
  type KubeObject,
  type Node,
  type PersistentVolume,
  type ProjectBackup,
  type ProjectClone,
  type ProjectCloneVolume,
  type ProjectRevision,
  type StatefulSet,
  claimsOf,
  formatTime,
  isNodeReady,
  parseTime,
  podSpecOf,
} from "@trireme/api";
import { isFuture } from "@trireme/base";
import {
  type VolumeSnapshot,
  backupNodeOf,
  isBackedUpKind,
  isReadOnlyFolder,
  pastSnapshots,
  snapshotSet,
  snapshotsOf,
  usedBytesOf,
} from "@trireme/contracts";
import { lastGoodRevision } from "@trireme/release";
import type { Bound } from "../../shared/claims.ts";

/** The state of a project from which a copy starts. */
export interface Origin {
  readonly revision: ProjectRevision;
  /** The instant of the backup. Undefined if no ProjectBackup describes the snapshots. */
  readonly time?: string | undefined;
  /** Whether that backup has recorded the revision. */
  readonly isRecorded?: boolean;
}

export interface Planning {
  readonly clone: ProjectClone;
  readonly origin: Origin;
  /** The objects of its revision. */
  readonly objects: readonly KubeObject[];
  readonly claims: ReadonlyMap<string, Bound>;
  readonly nodes: readonly Node[];
  readonly hasBackups: boolean;
  readonly now: number;
}

/** Why a copy is refused, or has failed. */
export interface Problem {
  readonly message: string;
  readonly fix?: string;
  /** Set if the cause lies in the backups. Any other problem leaves a verification inconclusive. */
  readonly isDamage?: boolean;
}

export type Plan =
  | { readonly volumes: ProjectCloneVolume[]; readonly notes: string[] }
  | ({ readonly phase: "Refused" | "Failed" } & Problem);

/** A volume that uses this much has more than empty folders. */
const DATA_BYTES = 1024 * 1024;

const refused = (message: string): Plan => ({ phase: "Refused", message });

/** Returns the newest backup before `spec.at`, with the revision that ran then, or else with the last good one. */
export function originOf(
  { spec }: ProjectClone,
  backups: readonly ProjectBackup[],
  revisions: readonly ProjectRevision[],
  now: number,
): Origin | undefined {
  const timeOf = ({ status }: ProjectBackup): number => parseTime(status?.time ?? "") ?? 0;
  const limit = parseTime(spec.at ?? "") ?? Infinity;
  const [newest] = backups
    .filter((one) => one.status?.phase === "Succeeded" && timeOf(one) <= limit && !isFuture(timeOf(one), now))
    .toSorted((a, b) => timeOf(b) - timeOf(a));
  const { revision: number, time = "" } = newest?.status ?? {};
  // The numbers start again after `tri down`.
  const recorded = revisions.find((one) => one.revision === number && one.time <= time);
  const revision = recorded ?? lastGoodRevision(revisions);
  return revision && { revision, time: newest?.status?.time, isRecorded: recorded !== undefined };
}

export function planCopy(planning: Planning): Plan {
  const { claims, clone, hasBackups, objects } = planning;
  const groups = groupsOf(objects, [...claims.keys()]);
  const lost = groups.flat().find((name) => claims.get(name)!.volume === undefined);
  if (lost !== undefined) return refused(`volume ${lost} has lost its data`);
  const volumeOf = (name: string): PersistentVolume => claims.get(name)!.volume!;
  const isShared = (name: string): boolean => isReadOnlyFolder(volumeOf(name));
  const isSaved = (name: string): boolean => !isShared(name) && (!hasBackups || isBackedUpKind(volumeOf(name)));
  const saved = groups.map((group) => group.filter(isSaved)).filter((group) => group.length > 0);
  const snapshots = selectSnapshots(planning, saved);
  if ("message" in snapshots) return { phase: "Refused", ...snapshots };
  if (clone.spec.verify) {
    const [empty] =
      [...snapshots].find(([name, { bytes }]) => bytes === 0 && usedBytesOf(volumeOf(name))! >= DATA_BYTES) ?? [];
    const message = `volume ${empty} has data, but its backup is empty`;
    if (empty !== undefined) return { phase: "Failed", message, fix: backUp(planning) };
    if ([...snapshots.values()].every(({ bytes }) => bytes === 0))
      return refused(`the backups of ${clone.metadata.namespace} have no data`);
  }
  const volumes: ProjectCloneVolume[] = [];
  const notes = instantNotes(planning.origin, [...snapshots.values()]);
  for (const group of groups) {
    const node = nodeFor(planning, group);
    if (node === undefined) return refused("no node is ready");
    for (const name of group) {
      const snapshot = snapshots.get(name);
      if (isShared(name)) volumes.push({ name });
      else if (snapshot) volumes.push({ name, snapshot: snapshot.id, time: formatTime(snapshot.at), node });
      else {
        volumes.push({ name, node });
        notes.push(`volume ${name} is excluded from backups, and starts empty`);
      }
    }
  }
  return { volumes, notes };
}

/** Describes how code and data are not of one instant. */
function instantNotes({ isRecorded, revision, time }: Origin, snapshots: readonly VolumeSnapshot[]): string[] {
  const instants = [...new Set(snapshots.map(({ at }) => formatTime(at)))].toSorted();
  const [first] = instants;
  if (instants.length > 1)
    return [`no backup has all volumes at one instant, so the copy mixes data from ${first} to ${instants.at(-1)}`];
  if (first === undefined || (isRecorded && first === time) || revision.time <= first) return [];
  return [
    `the revision that ran at ${first} is not known any more, so revision ${revision.revision} runs on older data`,
  ];
}

function backUp({ clone, hasBackups }: Planning): string {
  return `run \`${hasBackups ? `tri backup now ${clone.metadata.namespace}` : "tri backup enable"}\``;
}

/** Returns a snapshot for each claim: one set for the project if there is one, or else a set for each group. */
function selectSnapshots(planning: Planning, groups: readonly string[][]): Map<string, VolumeSnapshot> | Problem {
  const { claims, clone, hasBackups, now, origin } = planning;
  const { at } = clone.spec;
  const lists = new Map<string, VolumeSnapshot[]>();
  for (const name of groups.flat()) {
    const all = pastSnapshots(snapshotsOf(claims.get(name)!.volume!), now);
    if (all.length === 0 || !hasBackups) return { message: `volume ${name} has no backup`, fix: backUp(planning) };
    const early = all.filter((one) => at === undefined || one.at <= parseTime(at)!);
    if (early.length === 0)
      return {
        message: `volume ${name} has no backup from before ${at}; its oldest is of ${formatTime(all.at(-1)!.at)}`,
      };
    lists.set(name, early);
  }
  const setOf = (names: readonly string[], time?: string) =>
    snapshotSet(names.map((name) => lists.get(name)!.filter((one) => !time || one.at === parseTime(time))));
  const names = [...lists.keys()];
  const whole = setOf(names, origin.time) ?? setOf(names);
  const split = whole ? undefined : groups.find((group) => !setOf(group));
  if (split) return { message: `volumes ${split.join(", ")} have no backup of one instant`, fix: backUp(planning) };
  const set = whole ?? groups.flatMap((group) => setOf(group)!);
  return new Map(names.map((name, i) => [name, set[i]!]));
}

/** Prefers the node of the original volumes, which satisfies the placement of their pods. */
function nodeFor({ claims, nodes }: Planning, group: readonly string[]): string | undefined {
  const usable = nodes.filter((one) => isNodeReady(one) && !one.spec?.unschedulable).map((one) => one.metadata.name);
  const present = group.flatMap((name) => backupNodeOf(claims.get(name)!.volume!) ?? []);
  return present.find((name) => usable.includes(name)) ?? usable.toSorted()[0];
}

/** Returns the claims that a version uses, in the groups that its long-running pods connect. A group has one node. */
function groupsOf(objects: readonly KubeObject[], existing: readonly string[]): string[][] {
  const sets = objects.flatMap((object): string[][] => {
    const { kind, metadata } = object;
    if (kind === "PersistentVolumeClaim") return [[metadata.name]];
    const mounted = claimsOf(podSpecOf(object));
    if (kind === "Job" || kind === "CronJob") return mounted.map((name) => [name]);
    const templates = (object as Partial<StatefulSet>).spec?.volumeClaimTemplates ?? [];
    const ofReplicas = existing.filter((name) =>
      templates.some((one) => name.replace(/-\d+$/, "") === `${one.metadata.name}-${metadata.name}`),
    );
    const replicas = [...Map.groupBy(ofReplicas, (name) => name.split("-").at(-1)).values()];
    return [mounted, ...replicas.map((own) => [...mounted, ...own])];
  });
  let groups: string[][] = [];
  for (const set of sets.map((names) => names.filter((name) => existing.includes(name)))) {
    const joined = groups.filter((group) => group.some((name) => set.includes(name)));
    if (set.length > 0)
      groups = [...groups.filter((one) => !joined.includes(one)), [...new Set([...joined.flat(), ...set])]];
  }
  return groups;
}
