/** The changes of whose data counts. A person, a timer and Patroni decide them, and all record them here. Pure. */
import { type EndedEpoch, HOSTNAME_LABEL, type Node, type PersistentVolume } from "@trireme/api";
import { assert } from "@trireme/base";
import { LOCAL_PATH_ROOT, epochOf, homeOf, isPinnedElsewhere, recordOf, withRecord } from "@trireme/contracts";
import { hostnameOf } from "@trireme/scheduling";

/** A node that has missed more epochs keeps its folder until an administrator deletes it. */
const MAX_ENDED = 32;

export type EpochEnd = Omit<EndedEpoch, "epoch" | "home"> & { readonly epoch?: number };

/**
 * Ends the epoch, so that no folder with its stamp is served again. `end` says what becomes of the home's folder. The
 * fresh copy and the standbys end with their epoch. An `end.epoch` above the volume's skips epochs that the record lacks.
 */
export function raiseEpoch(volume: PersistentVolume, end: EpochEnd): PersistentVolume {
  const { copies, ended = [] } = recordOf(volume);
  const { epoch = epochOf(volume) } = end;
  assert(epoch >= epochOf(volume), "an epoch never decreases");
  const data = {
    ...recordOf(volume),
    epoch: epoch + 1,
    ended: [...ended, { ...end, epoch, home: homeOf(volume) }].slice(-MAX_ENDED),
    copies: { ...copies, fresh: undefined, standbys: undefined },
  };
  return { ...volume, status: { ...volume.status, data } };
}

export function affinityTo(node: Node): NonNullable<PersistentVolume["spec"]["nodeAffinity"]> {
  const hostname = { key: HOSTNAME_LABEL, operator: "In", values: [hostnameOf(node)] };
  return { required: { nodeSelectorTerms: [{ matchExpressions: [hostname] }] } };
}

/**
 * Makes a node the home. The label, the affinity and the path follow, since Kubernetes' clients read those. The path of
 * a machine's folder may have other data on that node.
 */
export function movedTo(volume: PersistentVolume, node: Node): PersistentVolume {
  const { metadata, spec } = volume;
  const path = `${node.metadata.annotations?.[LOCAL_PATH_ROOT]}/${metadata.name}`;
  return {
    ...withRecord(volume, { home: node.metadata.name }),
    metadata: { ...metadata, labels: { ...metadata.labels, [HOSTNAME_LABEL]: node.metadata.name } },
    spec: {
      ...spec,
      nodeAffinity: affinityTo(node),
      ...(spec.hostPath ? { hostPath: { path } } : { local: { path } }),
    },
  };
}

/** Returns a placeholder for a node that has been removed, with the local-path root of the volume's present home. */
export function removedNode({ spec }: PersistentVolume, name: string): Node {
  const root = (spec.local ?? spec.hostPath)!.path.replace(/\/[^/]*$/, "");
  return { metadata: { name, annotations: { [LOCAL_PATH_ROOT]: root } } };
}

/** Marks the epoch as of the incarnation of the cluster that has this revision. */
export function confirmed(volume: PersistentVolume, revision: number): PersistentVolume {
  return withRecord(volume, { home: homeOf(volume), confirmedRevision: revision, check: undefined });
}

/** Continues from a node's folder whose stamp is of an epoch that the record lacks. */
export function adoptFolder(volume: PersistentVolume, node: Node, epoch: number): PersistentVolume {
  const moved = isPinnedElsewhere(volume, node.metadata.name) ? movedTo(volume, node) : volume;
  // Only a complete switch raises the stamp of a torn folder.
  return withRecord(raiseEpoch(moved, { epoch, outcome: "Continued" }), { isTorn: undefined });
}
