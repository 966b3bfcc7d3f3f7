/** Decides which volumes a recovery restores, and where. Pure. */
import {
  HOSTNAME_LABEL,
  type Node,
  type PersistentVolume,
  type Pod,
  controllerOf,
  humanDuration,
  isNodeReady,
  isPodTerminal,
} from "@trireme/api";
import { createPrng } from "@trireme/base";
import { activeReplacementOf, claimKeyOf, snapshotsOf } from "@trireme/extensions";
import { type ClusterObjects, claimNamesOf, clusterOf, schedule } from "@trireme/scheduling";
import { problemError } from "./port.ts";

export interface RecoveryFacts extends ClusterObjects {
  readonly nodes: readonly Node[];
  readonly volumes: readonly PersistentVolume[];
  readonly pods: readonly Pod[];
  /** The templates of workloads, since a stopped service has no pod. */
  readonly templates: readonly Pod[];
}

/** Volumes of one namespace that pods mount together. */
export interface VolumeSet {
  readonly volumes: readonly PersistentVolume[];
  readonly node: string;
}

export const homeOf = ({ metadata }: PersistentVolume): string => metadata.labels?.[HOSTNAME_LABEL] ?? "";

/** Returns the volumes whose data only this node has. Throws if it is ready, since a restore would drop newer data. */
export function volumesLostWith(name: string, { nodes, volumes }: RecoveryFacts): PersistentVolume[] {
  if (nodes.some((node) => node.metadata.name === name && isNodeReady(node))) {
    throw problemError("conflict", `node "${name}" is ready, so it has newer data than any backup`, {
      fix: "if it has failed just now, try again; `tri volume move` takes a volume from a running node",
    });
  }
  // The folders of a local cluster have no affinity: they are on the machine, and outlast a node.
  return volumes.filter((one) => homeOf(one) === name && one.status?.phase === "Bound" && one.spec.nodeAffinity);
}

/** Returns the volumes of a restored cluster whose node is gone, or whose folder `isMissing` on their node. */
export function volumesLostWithCluster(
  { nodes, volumes }: RecoveryFacts,
  isMissing: (node: string, path: string) => boolean,
): PersistentVolume[] {
  return volumes.filter((volume) => {
    const [home, path] = [homeOf(volume), (volume.spec.local ?? volume.spec.hostPath)?.path];
    if (home === "" || path === undefined || volume.status?.phase !== "Bound") return false;
    const isGone = volume.spec.nodeAffinity !== undefined && !nodes.some(({ metadata }) => metadata.name === home);
    return isGone || isMissing(home, path);
  });
}

const keysOf = (pod: Pod): string[] => claimNamesOf(pod).map((name) => `${pod.metadata.namespace}/${name}`);
const uses = (pod: Pod, volumes: readonly PersistentVolume[]): boolean =>
  volumes.some((volume) => keysOf(pod).includes(claimKeyOf(volume)));

/** A terminating pod counts only for a StatefulSet. Other controllers have already created the replacement. */
const needsRoom = (pod: Pod): boolean =>
  !isPodTerminal(pod) && (pod.metadata.deletionTimestamp === undefined || controllerOf(pod)?.kind === "StatefulSet");

/** Groups volumes that are connected through the pods that mount them. */
export function groupVolumes(volumes: readonly PersistentVolume[], facts: RecoveryFacts): PersistentVolume[][] {
  let groups = volumes.map((volume) => [volume]);
  for (const pod of [...facts.pods, ...facts.templates]) {
    const used = groups.filter((group) => uses(pod, group));
    if (used.length > 1) groups = [...groups.filter((group) => !used.includes(group)), used.flat()];
  }
  // Keep the order stable: a repeated command resumes its earlier request only if the lists of claims are equal.
  return groups.map((group) => volumes.filter((volume) => group.includes(volume)));
}

/** Selects for each group a node that can run all its pods, unless `to` names one. Throws if there is none. */
export function placeVolumes(volumes: readonly PersistentVolume[], facts: RecoveryFacts, to?: string): VolumeSet[] {
  const nodes = facts.nodes.filter(isNodeReady);
  const ready = nodes.map(({ metadata }) => metadata.name);
  if (to !== undefined && !ready.includes(to)) {
    throw problemError("not-found", `the cluster has no ready node "${to}"`, {
      fix: `use --to with one of: ${ready.join(", ")}`,
    });
  }
  const running = facts.pods.filter(({ spec }) => ready.includes(spec.nodeName ?? ""));
  const untied = facts.volumes.map((volume) => {
    const { nodeAffinity: _, ...spec } = volume.spec;
    return ready.includes(homeOf(volume)) ? volume : { ...volume, spec };
  });
  const clusterWith = (candidates: readonly Node[], pods: readonly Pod[]) =>
    clusterOf({ ...facts, nodes: candidates, volumes: untied, pods: [...running, ...pods] });
  return groupVolumes(volumes, facts).map((group) => {
    const active = facts.pods.filter((pod) => uses(pod, group) && needsRoom(pod));
    const users = active.length > 0 ? active : facts.templates.filter((pod) => uses(pod, group));
    const podsOn = (nodeName: string): Pod[] =>
      users.map(({ metadata, spec }) => ({ metadata, spec: { ...spec, nodeName } }));
    const fits = (node: Node): boolean =>
      !node.spec?.unschedulable &&
      podsOn("").every((pod, i) => {
        const cluster = clusterWith([node], podsOn(node.metadata.name).slice(0, i));
        return schedule(cluster, pod, createPrng(0)).kind === "placement";
      });
    const load = ({ metadata }: Node): number => running.filter(({ spec }) => spec.nodeName === metadata.name).length;
    // An interrupted command has already selected a node.
    const begun = ready.find((name) => group.some((volume) => activeReplacementOf(volume)?.node === name));
    const node = begun ?? to ?? nodes.toSorted((a, b) => load(a) - load(b)).find(fits)?.metadata.name;
    if (node === undefined) {
      throw problemError("not-ready", `no ready node can run the pods of ${group.map(claimKeyOf).join(", ")}`, {
        fix: "add a machine, or select a node with --to and then see `tri why`",
      });
    }
    running.push(...podsOn(node));
    return { volumes: group, node };
  });
}

/** Returns the rows of a table with the age of the newest instant that all volumes of a set have. */
export function describePlan(
  sets: readonly VolumeSet[],
  unsaved: readonly PersistentVolume[],
  now: number,
): { readonly rows: readonly (readonly string[])[]; readonly warnings: readonly string[] } {
  const rows = sets.flatMap(({ volumes, node }) => {
    const times = volumes.map((volume) => snapshotsOf(volume).map(({ at }) => at));
    const common = times[0]!.find((at) => times.every((own) => own.includes(at)));
    const age = common === undefined ? "none of one instant" : `${humanDuration(now - common)} old`;
    return volumes.map((volume) => [claimKeyOf(volume), age, node]);
  });
  const all = [...rows, ...unsaved.map((volume) => [claimKeyOf(volume), "none", "cannot be restored"])];
  const byPath = Map.groupBy(
    sets.flatMap(({ volumes }) => volumes),
    (one) => `${homeOf(one)} ${(one.spec.local ?? one.spec.hostPath)?.path ?? one.metadata.name}`,
  );
  const warnings = [...byPath.values()].flatMap((same) =>
    same.length > 1
      ? `warning: ${same.map(claimKeyOf).join(", ")} share a folder; on another node, each gets its own copy`
      : [],
  );
  return { rows: all, warnings };
}
