/** What the cluster holds from earlier applies. */
import {
  type KubeObject,
  type PersistentVolumeClaim,
  type StatefulSet,
  type Volume,
  controllerOf,
  podSpecOf,
} from "@trireme/api";
import { ORPHANED_VOLUME, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import type { ConvertOptions, NodeFolder, Storage } from "../conversion.ts";
import { isWithin } from "../files.ts";

/** `service` is the name of the workload. */
export interface MountPoint {
  readonly service: string;
  readonly target: string;
}

export interface ExistingClaim {
  readonly name: string;
  /** Empty if the claim was created by hand or by an import. */
  readonly sources: readonly string[];
  /** The mounts whose data it holds. */
  readonly mounts: readonly MountPoint[];
  readonly folder: NodeFolder | undefined;
  readonly checksum: string | undefined;
  readonly size: string | undefined;
  readonly className: string | undefined;
  readonly provisioner: string | undefined;
  readonly accessModes: string[] | undefined;
  /** `SERVER:PATH` of its NFS export. Tenants can write it, so it is only compared. */
  readonly nfs: string | undefined;
  /** Whether no apply has used it yet. */
  readonly isImported: boolean;
}

interface LiveMount extends MountPoint {
  readonly volume: Volume;
  readonly isReadOnly: boolean;
}

export const formatMount = ({ service, target }: MountPoint): string => `${service}:${target}`;

export const isSameMount = (a: MountPoint, b: MountPoint): boolean => a.service === b.service && a.target === b.target;

export function liveMounts(workloads: readonly KubeObject[]): LiveMount[] {
  return workloads.flatMap((workload) => {
    // The past runs of a scheduled service have the mounts of earlier versions.
    if (controllerOf(workload)?.kind === "CronJob") return [];
    const service = workload.metadata.name;
    const { volumeClaimTemplates = [] } = (workload as StatefulSet).spec;
    const { containers, volumes = [] } = podSpecOf(workload)!;
    const ofFirstReplica = volumeClaimTemplates.map(({ metadata: { name } }) => ({
      name,
      persistentVolumeClaim: { claimName: `${name}-${service}-0` },
    }));
    const byName = new Map<string, LiveMount["volume"]>([...volumes, ...ofFirstReplica].map((one) => [one.name, one]));
    return containers
      .flatMap(({ volumeMounts = [] }) => volumeMounts)
      .flatMap(({ mountPath: target, name, readOnly: isReadOnly = false }) => {
        const volume = byName.get(name);
        return volume ? { service, target, volume, isReadOnly } : [];
      });
  });
}

/**
 * Whether a claim for a folder of this machine has no volume, as after an undo. It is then converted like a new one, so
 * that the path of its volume comes from the file.
 */
function lacksFolderVolume({ metadata, status }: PersistentVolumeClaim, { machine, shared = [] }: Storage): boolean {
  const { [VOLUME_ANNOTATIONS.folder]: path, [VOLUME_ANNOTATIONS.node]: node } = metadata.annotations ?? {};
  const isUnbound = status?.phase === "Pending" || status?.phase === "Lost";
  if (isUnbound && shared.some(({ folder }) => folder.path === path)) return true;
  return isUnbound && path !== undefined && machine?.canShare === true && machine.node === node;
}

/** Returns the claims that are mounted, followed by the others from the newest to the oldest. */
export function existingClaims(storage: Storage): ExistingClaim[] {
  const { claims, workloads } = storage;
  const live = liveMounts(workloads);
  const mountsOf = (name: string): LiveMount[] =>
    live.filter(({ volume }) => volume.persistentVolumeClaim?.claimName === name);
  const rank = ({ metadata }: KubeObject): string =>
    `${Math.sign(mountsOf(metadata.name).length)} ${metadata.creationTimestamp}`;
  return claims
    .filter((claim) => !lacksFolderVolume(claim, storage))
    .toSorted((a, b) => (rank(a) > rank(b) ? -1 : Number(rank(a) < rank(b))))
    .map(({ metadata: { annotations = {}, name }, spec }) => {
      const linesOf = (key: string): string[] => annotations[key]?.split("\n") ?? [];
      const sources = linesOf(VOLUME_ANNOTATIONS.source);
      const recorded = linesOf(VOLUME_ANNOTATIONS.mounts).map((line) => {
        const [service = "", target = ""] = line.split(/:(.*)/);
        return { service, target };
      });
      // The record counts only for a mount that no workload has, as after `down`.
      const mounts = [
        ...(sources.length === 0 || recorded.length > 0 ? mountsOf(name) : []),
        ...recorded.filter((mount) => !live.some((one) => isSameMount(one, mount))),
      ];
      const path = annotations[VOLUME_ANNOTATIONS.folder]?.replaceAll(/\p{Cc}/gu, "");
      return {
        name,
        sources,
        mounts: sources[0] === ORPHANED_VOLUME ? recorded : mounts,
        folder:
          path === undefined
            ? undefined
            : {
                path,
                node: annotations[VOLUME_ANNOTATIONS.node],
                ...(/^(?:volume|docker):/.test(sources[0] ?? "") && { isBorrowed: true as const }),
              },
        checksum: annotations[VOLUME_ANNOTATIONS.checksum],
        size: spec.resources?.requests?.["storage"],
        className: spec.storageClassName,
        provisioner: annotations["volume.kubernetes.io/storage-provisioner"],
        accessModes: spec.accessModes,
        // A move to a class leaves the annotation behind.
        nfs: spec.storageClassName ? undefined : annotations[VOLUME_ANNOTATIONS.nfs],
        isImported: sources.length === 0 && mounts.length === 0,
      };
    });
}

/** Returns whether `mount` takes the place of `old`: in the same service, or in one that replaces a removed service. */
export function isReplacedBy(
  { owners }: { readonly owners: readonly { readonly name: string }[] },
  old: MountPoint,
  mount: MountPoint,
): boolean {
  if (old.service === mount.service) return isWithin(old.target, mount.target) || isWithin(mount.target, old.target);
  return old.target === mount.target && !owners.some(({ name }) => name === old.service);
}

/** Returns whether the caller's machine is the one that has the folder. */
export const isHere = ({ storage }: Pick<ConvertOptions, "storage">, { isBorrowed, node }: NodeFolder): boolean =>
  !isBorrowed && storage?.machine !== undefined && storage.machine.node === node;
