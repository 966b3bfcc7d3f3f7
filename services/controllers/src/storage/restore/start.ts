/** Divides a ProjectRestore into parts. Each is the replacement of some volumes on one node. Pure. */
import {
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type Project,
  type ProjectBackup,
  type ProjectRestore,
  type ProjectRestoreVolume,
  formatTime,
  isNodeReady,
} from "@trireme/api";
import { homeOf, isDriverVolume, recordOf, snapshotsOfClaim } from "@trireme/contracts";
import { type RestoreFailure, otherVolumes, selectSet } from "@trireme/operations";

/** The state of a namespace. The restores, claims and the project are read from the API. */
export interface Observed {
  readonly restores: readonly ProjectRestore[];
  readonly claims: readonly PersistentVolumeClaim[];
  readonly project: Project | undefined;
  readonly backups: readonly ProjectBackup[];
  readonly pods: readonly Pod[];
  readonly volume: (name: string) => PersistentVolume | undefined;
  readonly node: (name: string) => Node | undefined;
  /** The revision of the store. */
  readonly revision: number;
  readonly now: number;
}

export interface Failure {
  readonly reason: RestoreFailure;
  readonly message: string;
}

/** A request on a claim names fewer than 64 others. */
const MAX_PART = 64;

export function isReady({ node }: Observed, name: string): boolean {
  const found = node(name);
  return found !== undefined && isNodeReady(found);
}

/** A tenant can name any volume in a claim, so only the volume proves the binding. */
export function volumeOf({ volume }: Observed, claim: PersistentVolumeClaim): PersistentVolume | undefined {
  const found = volume(claim.spec.volumeName ?? "");
  return found?.spec.claimRef?.uid === claim.metadata.uid ? found : undefined;
}

/** Returns the volumes of a restore, or the reason for refusing it. */
export function startRestore(observed: Observed, restore: ProjectRestore): ProjectRestoreVolume[] | Failure {
  const { claims } = observed;
  const { mixInstants, undo, volumes: named = [] } = restore.spec;
  const missing = named.find((name) => !claims.some(({ metadata }) => metadata.name === name));
  if (missing !== undefined) return { reason: "NoVolume", message: `the project has no volume "${missing}"` };
  const volumes = undo === undefined ? fromBackup(observed, restore) : fromEarlier(observed, restore);
  if (!Array.isArray(volumes)) return volumes;
  const others = otherVolumes(
    claims,
    volumes.map(({ name }) => name),
  );
  const mix =
    others.length > 0
      ? `${others.join(", ")} would keep the present data`
      : new Set(volumes.map(({ time }) => time)).size > 1 && "the volumes have no backup of one instant";
  if (mix && !mixInstants) return { reason: "MixedInstants", message: `${mix}; spec.mixInstants permits that` };
  // Each volume names the first one that has its key.
  return volumes.map((one) => ({ ...one, part: volumes.find(({ part }) => part === one.part)!.name }));
}

/** The `part` of each volume is a key. */
function fromBackup(observed: Observed, { spec }: ProjectRestore): ProjectRestoreVolume[] | Failure {
  const chosen = selectSet(observed.claims, observed.backups, spec).volumes;
  if (chosen.length === 0)
    return { reason: "NoSnapshot", message: `the project has no backup${spec.backup ? ` "${spec.backup}"` : ""}` };
  const members = chosen.map(({ claim, snapshot }) => {
    const { name } = claim.metadata;
    const volume = volumeOf(observed, claim);
    const home = volume?.spec.nodeAffinity && !isDriverVolume(volume) ? homeOf(volume) : undefined;
    const target = spec.nodes && Object.hasOwn(spec.nodes, name) ? spec.nodes[name] : undefined;
    return { claim, snapshot, name, volume, home, target, node: target ?? home };
  });
  const empty = members.find(({ volume, target }) => volume === undefined && target === undefined);
  if (empty) return { reason: "NoVolume", message: `volume ${empty.name} has no data, because it is on no node` };
  // A repository can have newer snapshots than the claims list, as after the restore of a cluster. Its node selects them.
  // Only a whole project takes its newest listed backup, if a volume has a later snapshot outside of any backup.
  const areListedFirst = members.every(({ claim, snapshot }) => snapshot?.id === snapshotsOfClaim(claim)[0]?.id);
  const isNewest = !spec.backup && (Boolean(spec.volumes?.length) || areListedFirst);
  // Only a node can find the instant of a snapshot that the claims do not list.
  const isUnlisted = spec.backup !== undefined && members.some(({ snapshot }) => snapshot === undefined);
  // Every node reaches the folders of a local cluster. They may be nested, so they share a part.
  const anyNode = members.find(({ node }) => node !== undefined)?.node;
  // The first volume of a part selects its node.
  members.sort((a, b) => Number(!a.node) - Number(!b.node));
  return members.map(({ name, snapshot, volume, home, node }, index) => {
    const place = node ?? (volume && isDriverVolume(volume) ? `/${name}` : anyNode);
    const source = isUnlisted ? spec.backup : isNewest ? undefined : snapshot?.id;
    return {
      name,
      part: isUnlisted ? "" : `${place} ${snapshot?.at} ${Math.floor(index / MAX_PART)}`,
      ...(source && { source }),
      ...(snapshot && !isUnlisted && { time: formatTime(snapshot.at) }),
      ...(volume && (home === undefined || isReady(observed, home)) && { undoable: true }),
    };
  });
}

function fromEarlier(observed: Observed, { spec }: ProjectRestore): ProjectRestoreVolume[] | Failure {
  const earlier = observed.restores.find(({ metadata }) => metadata.name === spec.undo);
  const kept = (earlier?.status?.volumes ?? []).filter(
    ({ name, undoable }) => undoable && (!spec.volumes?.length || spec.volumes.includes(name)),
  );
  if (kept.length === 0 || kept.length < new Set(spec.volumes).size)
    return { reason: "NoKeptData", message: `the data from before the restore "${spec.undo}" is not kept` };
  return kept.map(({ name, part }) => {
    const claim = observed.claims.find(({ metadata }) => metadata.name === name);
    const volume = claim && volumeOf(observed, claim);
    // The volumes of one part may have left different nodes.
    const keeper = volume && recordOf(volume).copies?.kept?.node;
    return { name, part: `${part} ${keeper}`, source: earlier!.metadata.uid!, undoable: true };
  });
}
