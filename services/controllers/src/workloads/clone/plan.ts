/** Selects the backups for a copy, or the reason for refusing it. Pure. */
import {
  type KubeObject,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type ProjectClone,
  type ProjectCloneVolume,
  type StatefulSet,
  claimsOf,
  formatTime,
  isNodeReady,
  parseTime,
  podSpecOf,
  podTemplateOf,
} from "@trireme/api";
import {
  type VolumeSnapshot,
  backupNodeOf,
  copyPodProblem,
  isBackedUpKind,
  isReadOnlyFolder,
  pastSnapshots,
  snapshotSet,
  snapshotsOf,
  usedBytesOf,
} from "@trireme/extensions";

/** A claim of the project, with the volume that is bound to it. */
export interface Bound {
  readonly claim: PersistentVolumeClaim;
  readonly volume: PersistentVolume | undefined;
}

export interface Planning {
  readonly clone: ProjectClone;
  /** The objects of the version to copy. */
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
}

export type Plan = { readonly volumes: ProjectCloneVolume[] } | ({ readonly phase: "Refused" | "Failed" } & Problem);

/** A volume that uses this much has more than empty folders. */
const DATA_BYTES = 1024 * 1024;

const refused = (message: string): Plan => ({ phase: "Refused", message });

export function planCopy(planning: Planning): Plan {
  const { clone, objects, claims } = planning;
  for (const object of objects) {
    const { metadata, spec } = podTemplateOf(object) ?? {};
    const problem = spec && copyPodProblem({ annotations: metadata?.annotations ?? {}, spec });
    if (problem) return refused(`service ${object.metadata.name} cannot be copied: ${problem}`);
  }
  const volumes: ProjectCloneVolume[] = [];
  let hasData = false;
  for (const group of groupsOf(objects, [...claims.keys()])) {
    const shared = group.filter((name) => claims.get(name)!.volume && isReadOnlyFolder(claims.get(name)!.volume!));
    const own = group.filter((name) => !shared.includes(name));
    volumes.push(...shared.map((name) => ({ name })));
    if (own.length === 0) continue;
    const set = snapshotsFor(planning, own);
    if (!Array.isArray(set)) return { phase: "Refused", ...set };
    const node = nodeFor(planning, group);
    if (node === undefined) return refused("no node is ready");
    const empty = own.find((name, i) => set[i]!.bytes === 0 && usedBytesOf(claims.get(name)!.volume!)! >= DATA_BYTES);
    if (empty !== undefined && clone.spec.verify)
      return {
        phase: "Failed",
        message: `volume ${empty} has data, but its backup is empty`,
        fix: backUp(planning, empty),
      };
    hasData ||= set.some(({ bytes }) => bytes !== 0);
    volumes.push(...own.map((name, i) => ({ name, snapshot: set[i]!.id, time: formatTime(set[i]!.at), node })));
  }
  return clone.spec.verify && !hasData
    ? refused(`the backups of ${clone.metadata.namespace} have no data`)
    : { volumes };
}

function backUp({ clone, hasBackups }: Planning, claim: string): string {
  return `run \`${hasBackups ? `tri volume backup ${claim} -n ${clone.metadata.namespace}` : "tri backup enable"}\``;
}

/** Returns the newest snapshots of one instant, or why there are none. */
function snapshotsFor(planning: Planning, names: readonly string[]): VolumeSnapshot[] | Problem {
  const { claims, clone, hasBackups, now } = planning;
  const { at } = clone.spec;
  const lists: VolumeSnapshot[][] = [];
  for (const name of names) {
    const { volume } = claims.get(name)!;
    if (volume === undefined) return { message: `claim ${name} has lost its volume` };
    const all = pastSnapshots(snapshotsOf(volume), now);
    if (all.length === 0 && hasBackups && !isBackedUpKind(volume))
      return { message: `volume ${name} is excluded from backups` };
    if (all.length === 0 || !hasBackups)
      return { message: `volume ${name} has no backup`, fix: backUp(planning, name) };
    lists.push(all.filter((one) => at === undefined || one.at <= parseTime(at)!));
    if (lists.at(-1)!.length === 0)
      return {
        message: `volume ${name} has no backup from before ${at}; its oldest is of ${formatTime(all.at(-1)!.at)}`,
      };
  }
  const message = `volumes ${names.join(", ")} have no backup of one instant`;
  return snapshotSet(lists) ?? { message, fix: backUp(planning, names[0]!) };
}

/** Prefers the node of the original volumes, which satisfies the placement of their pods. */
function nodeFor({ claims, nodes }: Planning, group: readonly string[]): string | undefined {
  const usable = nodes.filter((one) => isNodeReady(one) && !one.spec?.unschedulable).map((one) => one.metadata.name);
  const present = group.flatMap((name) => backupNodeOf(claims.get(name)!.volume!) ?? []);
  return present.find((name) => usable.includes(name)) ?? usable.toSorted()[0];
}

/** Returns the claims that a version uses, in the groups that its long-running pods connect, as backups do. */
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
