/** Decides which volumes a recovery restores, and where. Pure. */
import {
  type Namespace,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type ProjectBackup,
  type ProjectRestoreSpec,
  controllerOf,
  isNodeReady,
  isPodTerminal,
  labelSelectorMatches,
} from "@trireme/api";
import { createPrng } from "@trireme/base";
import {
  LOCAL_PATH_ROOT,
  activeReplacementOf,
  claimKeyOf,
  describeBackupAge,
  generationOf,
  grantsOf,
  homeOf,
  isDriverVolume,
  isSavedVolume,
  membershipOf,
  replaceRequestOf,
  snapshotsOf,
  standbyNodesOf,
  withCopies,
} from "@trireme/contracts";
import { type ClusterObjects, claimNamesOf, clusterOf, groupByPods, schedule } from "@trireme/scheduling";
import { problemError } from "./port.ts";
import { describeMix, selectPastSet } from "./restore-plan.ts";

export interface RecoveryFacts extends ClusterObjects {
  readonly nodes: readonly Node[];
  readonly namespaces: readonly Namespace[];
  readonly volumes: readonly PersistentVolume[];
  readonly claims: readonly PersistentVolumeClaim[];
  readonly backups: readonly ProjectBackup[];
  readonly pods: readonly Pod[];
  /** The templates of workloads, since a stopped service has no pod. */
  readonly templates: readonly Template[];
}

interface Template extends Pod {
  /** The desired number of pods, for the kinds that have one. */
  readonly replicas?: number | undefined;
}

/** Volumes of one namespace that pods mount together. */
export interface VolumeSet {
  readonly volumes: readonly PersistentVolume[];
  readonly node: string;
}

/** Whether a namespace is being deleted. Its deletion waits for the pods of a lost node, and leaves nothing to recover. */
export const isTerminating = (name: string | undefined, { namespaces }: RecoveryFacts): boolean =>
  namespaces.some(({ metadata }) => metadata.name === name && metadata.deletionTimestamp !== undefined);

/** Returns the nodes that have a volume's data or a standby's copy of it, except for a lost one. */
export function copiesOf(volume: PersistentVolume, { nodes }: Pick<RecoveryFacts, "nodes">, lost: string): string[] {
  const exists = (name: string): boolean => nodes.some(({ metadata }) => metadata.name === name);
  return [homeOf(volume), ...standbyNodesOf(volume)].filter((name) => name !== lost && exists(name));
}

/** Returns the volumes whose data only this node has. Throws if it is ready, since a restore would drop newer data. */
export function volumesLostWith(name: string, facts: RecoveryFacts): PersistentVolume[] {
  if (facts.nodes.some((node) => node.metadata.name === name && isNodeReady(node))) {
    throw problemError("conflict", `node "${name}" is ready, so it has newer data than any backup`, {
      fix: "if it has failed just now, try again; `tri volume move` takes a volume from a running node",
    });
  }
  // The folders of a local cluster have no affinity: they are on the machine, and outlast a node.
  return facts.volumes
    .filter((one) => copiesOf(one, facts, name).length === 0 && [homeOf(one), ...standbyNodesOf(one)].includes(name))
    .filter((one) => one.status?.phase === "Bound" && one.spec.nodeAffinity)
    .filter(({ spec }) => !isTerminating(spec.claimRef?.namespace, facts));
}

/** Returns the volumes of a restored cluster whose node is gone, or whose folder `isMissing` on their node. */
export function volumesLostWithCluster(
  { nodes, volumes }: RecoveryFacts,
  isMissing: (node: string, path: string) => boolean,
): PersistentVolume[] {
  return volumes.filter((volume) => {
    const home = homeOf(volume);
    const path = (volume.spec.local ?? volume.spec.hostPath)?.path;
    if (home === "" || path === undefined || volume.status?.phase !== "Bound") return false;
    const isGone = volume.spec.nodeAffinity !== undefined && !nodes.some(({ metadata }) => metadata.name === home);
    const isKept = (name: string): boolean => {
      const root = nodes.find(({ metadata }) => metadata.name === name)?.metadata.annotations?.[LOCAL_PATH_ROOT];
      return !isMissing(name, `${root}/${volume.metadata.name}`);
    };
    return (isGone || isMissing(home, path)) && !copiesOf(volume, { nodes }, home).some(isKept);
  });
}

/** Returns what a restored cluster loses if it removes the nodes that do not respond. */
export function describeSilentNodes(silent: readonly string[], facts: RecoveryFacts): string {
  const nodes = facts.nodes.filter(({ metadata }) => !silent.includes(metadata.name));
  const volumes = volumesLostWithCluster({ ...facts, nodes }, () => false).map(claimKeyOf);
  const loss = `These volumes return to their last backups, and lose all later writes: ${volumes.join(", ")}.`;
  return [
    `These machines do not respond, and are removed from the cluster: ${silent.join(", ")}.`,
    ...(volumes.length > 0 ? [loss] : []),
    "A machine behind a firewall may still run its services, so make sure that each is switched off.",
  ].join(" ");
}

const keysOf = (pod: Pod): string[] => claimNamesOf(pod).map((name) => `${pod.metadata.namespace}/${name}`);
const uses = (pod: Pod, volumes: readonly PersistentVolume[]): boolean =>
  volumes.some((volume) => keysOf(pod).includes(claimKeyOf(volume)));

/** A terminating pod counts only for a StatefulSet. Other controllers have already created the replacement. */
const needsRoom = (pod: Pod): boolean =>
  !isPodTerminal(pod) && (pod.metadata.deletionTimestamp === undefined || controllerOf(pod)?.kind === "StatefulSet");

/** Returns the templates of the workloads that are between two pods, as a StatefulSet is during a restart. */
function duePods({ pods, templates }: RecoveryFacts): Pod[] {
  const byNamespace = Map.groupBy(pods.filter(needsRoom), ({ metadata }) => metadata.namespace);
  const hasPod = ({ metadata: { labels = {}, namespace } }: Pod): boolean =>
    (byNamespace.get(namespace) ?? []).some((pod) =>
      labelSelectorMatches({ matchLabels: labels }, pod.metadata.labels),
    );
  return templates.filter((one) => (one.replicas ?? 0) > 0 && !hasPod(one));
}

/** Groups volumes that are connected through the pods that mount them. */
export function groupVolumes(volumes: readonly PersistentVolume[], facts: RecoveryFacts): PersistentVolume[][] {
  return groupByPods(volumes, [...facts.pods, ...facts.templates]);
}

/** Returns by claim the node that each volume is on its way to, and its home, where it stays if the move fails. */
function destinations(volumes: readonly PersistentVolume[], { claims }: RecoveryFacts): Map<string, string[]> {
  const requested = new Map<string, string | undefined>();
  for (const claim of claims) {
    const request = replaceRequestOf(claim);
    if (request === undefined) continue;
    for (const name of [claim.metadata.name, ...(request.others ?? [])])
      requested.set(`${claim.metadata.namespace}/${name}`, request.node);
  }
  const destination = (volume: PersistentVolume): string =>
    activeReplacementOf(volume)?.node ?? requested.get(claimKeyOf(volume)) ?? homeOf(volume);
  const tied = volumes.filter(({ spec }) => spec.nodeAffinity);
  return new Map(tied.map((one) => [claimKeyOf(one), [destination(one), homeOf(one)]]));
}

const onNode = (pods: readonly Pod[], nodeName: string): Pod[] =>
  pods.map(({ metadata, spec }) => ({ metadata, spec: { ...spec, nodeName } }));

/** Selects nodes for lost volumes. It counts the pods that other volumes will bring to each node. */
export class VolumePlacer {
  private readonly facts: RecoveryFacts;
  private readonly nodes: readonly Node[];
  /** All volumes, without their ties to lost nodes. */
  private readonly untied: readonly PersistentVolume[];
  /** The pods that run on a ready node, or are assumed to. */
  private readonly assumed: Pod[];
  /** The UIDs of tenants' templates. No quota has admitted them, so they take no room from other namespaces. */
  private readonly unadmitted: ReadonlySet<string | undefined>;

  /** `lost` are the volumes that will be placed. */
  constructor(lost: readonly PersistentVolume[], facts: RecoveryFacts) {
    this.facts = { ...facts, pods: [...facts.pods, ...duePods(facts)] };
    const tenants = facts.namespaces.filter(grantsOf).map(({ metadata }) => metadata.name);
    this.unadmitted = new Set(
      facts.templates.flatMap(({ metadata }) => (tenants.includes(metadata.namespace!) ? metadata.uid : [])),
    );
    this.nodes = facts.nodes.filter(isNodeReady);
    const ready = new Map(this.nodes.map((node) => [node.metadata.name, node]));
    this.untied = facts.volumes.map((volume) => {
      const { nodeAffinity: _, ...spec } = volume.spec;
      return ready.has(homeOf(volume)) ? volume : { ...withCopies(volume, { standbys: undefined }), spec };
    });
    const isRunning = ({ spec }: Pod): boolean => ready.has(spec.nodeName ?? "");
    // A move that still copies yields to a recovery, since it checks the room again before it stops its pods.
    const stopping = facts.volumes.filter((one) => activeReplacementOf(one)?.phase === "Stopping");
    const stays = (pod: Pod): boolean => isRunning(pod) && (!uses(pod, stopping) || membershipOf(pod) !== undefined);
    this.assumed = facts.pods.filter(stays);

    const others = facts.volumes.filter((volume) => !lost.includes(volume));
    const nodesByClaim = destinations(others, facts);
    // The members of a database do not follow the node of their volume.
    for (const pod of this.facts.pods.filter((one) => !stays(one) && needsRoom(one) && !membershipOf(one))) {
      for (const name of new Set(keysOf(pod).flatMap((key) => nodesByClaim.get(key) ?? []))) {
        // A pod that can never start must not block its node. Its volumes block it only until they have arrived.
        const metadata = { ...pod.metadata, name: `${pod.metadata.name}.${name}` };
        const pods = [{ metadata, spec: { ...pod.spec, volumes: [] } }];
        if (ready.has(name) && this.fits(pods, ready.get(name)!)) this.assumed.push(...onNode(pods, name));
      }
    }
  }

  /** Returns a node that can run all pods of a group, and reserves their room there. Throws if there is none. */
  place(group: readonly PersistentVolume[]): string {
    // Only the first member of a database starts on the volume's node, and here as a plain pod.
    const active = this.facts.pods
      .filter((pod) => uses(pod, group) && needsRoom(pod) && !membershipOf(pod)?.ordinal)
      .map((pod) => (membershipOf(pod) ? { ...pod, metadata: { ...pod.metadata, ownerReferences: [] } } : pod));
    const pods = active.length > 0 ? active : this.facts.templates.filter((pod) => uses(pod, group));
    const load = ({ metadata }: Node): number =>
      this.assumed.filter(({ spec }) => spec.nodeName === metadata.name).length;
    const node = this.nodes.toSorted((a, b) => load(a) - load(b)).find((one) => this.fits(pods, one));
    if (node === undefined) {
      throw problemError("not-ready", `no ready node can run the pods of ${group.map(claimKeyOf).join(", ")}`, {
        fix: "add a machine, or select a node with --to and then see `tri why`",
      });
    }
    this.assumed.push(...onNode(pods, node.metadata.name));
    return node.metadata.name;
  }

  private fits(pods: readonly Pod[], node: Node): boolean {
    if (node.spec?.unschedulable) return false;
    return onNode(pods, "").every((pod, index) => {
      const counts = ({ metadata }: Pod): boolean =>
        metadata.namespace === pod.metadata.namespace || !this.unadmitted.has(metadata.uid);
      const before = [...this.assumed.filter(counts), ...onNode(pods.slice(0, index), node.metadata.name)];
      const cluster = clusterOf({ ...this.facts, nodes: [node], volumes: this.untied, pods: before });
      return schedule(cluster, pod, createPrng(0)).kind === "placement";
    });
  }
}

/** Selects for each group a node that can run all its pods, unless `to` names one. Throws if there is none. */
export function placeVolumes(volumes: readonly PersistentVolume[], facts: RecoveryFacts, to?: string): VolumeSet[] {
  const ready = facts.nodes.filter(isNodeReady).map(({ metadata }) => metadata.name);
  if (to !== undefined && !ready.includes(to)) {
    throw problemError("not-found", `the cluster has no ready node "${to}"`, {
      fix: `use --to with one of: ${ready.join(", ")}`,
    });
  }
  const placer = new VolumePlacer(volumes, facts);
  return groupVolumes(volumes, facts).map((group) => ({ volumes: group, node: to ?? placer.place(group) }));
}

export interface ProjectPlan {
  readonly name: string;
  readonly restore: ProjectRestoreSpec & { readonly volumes: string[] };
  /** The volumes that have outlasted the loss, and can return to the backup on request. Each is `NAMESPACE/CLAIM`. */
  readonly survivors: readonly string[];
  /** For each volume: its name, the age of its backup, and its node. */
  readonly rows: readonly (readonly string[])[];
  readonly warnings: readonly string[];
}

/**
 * Returns the restore of each namespace that has lost volumes. Surviving volumes keep their data, which may then not
 * match the restored data. With `restoresSurvivors`, they return to the same backup if all of them can.
 */
export function planProjects(
  sets: readonly VolumeSet[],
  facts: RecoveryFacts,
  restoresSurvivors: boolean,
  now: number,
): ProjectPlan[] {
  const placed = sets.flatMap(({ volumes, node }) => volumes.map((volume) => ({ volume, node })));
  const canReturn = ({ spec }: PersistentVolumeClaim): boolean => {
    const volume = facts.volumes.find(({ metadata }) => metadata.name === spec.volumeName);
    // Standbys exist so that the loss of a node costs no commit.
    if (volume === undefined || generationOf(volume) !== undefined) return false;
    if (isDriverVolume(volume) || volume.spec.nodeAffinity === undefined) return true;
    return facts.nodes.some((node) => node.metadata.name === homeOf(volume) && isNodeReady(node));
  };
  return [...Map.groupBy(placed, ({ volume }) => volume.spec.claimRef!.namespace!)].map(([name, own]) => {
    const claims = facts.claims.filter(({ metadata }) => metadata.namespace === name);
    const backups = facts.backups.filter(({ metadata }) => metadata.namespace === name);
    const nodes = new Map(own.map(({ volume, node }) => [volume.spec.claimRef!.name!, node]));
    const homes = own.map(({ volume }) => homeOf(volume));
    const whole = selectPastSet(claims, backups, {}, now, homes);
    const covered = whole.volumes.filter(({ claim }) => nodes.has(claim.metadata.name));
    const others = whole.volumes.filter((one) => !covered.includes(one));
    const isWhole =
      whole.id !== undefined && covered.length === nodes.size && others.every((one) => canReturn(one.claim));
    const survivors = isWhole ? others.map(({ claim }) => `${name}/${claim.metadata.name}`) : [];
    const set =
      restoresSurvivors && survivors.length > 0
        ? { ...whole, volumes: [...covered, ...others] }
        : selectPastSet(claims, backups, { volumes: [...nodes.keys()] }, now, homes);
    const volumes = set.volumes.map(({ claim }) => claim.metadata.name);
    const mix = describeMix(claims, set);
    const skips = set.skipped === undefined ? [] : [`backup ${set.skipped} is dated in the future, and is skipped`];
    const backup = set.id === undefined ? {} : { backup: set.id };
    return {
      name,
      restore: { ...backup, volumes, nodes: Object.fromEntries(nodes), ...(mix.length > 0 && { mixInstants: true }) },
      survivors,
      rows: set.volumes.map(({ claim: { metadata }, snapshot }) => [
        `${name}/${metadata.name}`,
        snapshot ? describeBackupAge(snapshot.at, now) : "unknown",
        nodes.get(metadata.name) ?? "stays, and loses its newer data",
      ]),
      warnings: [...skips, ...mix].map((text) => `warning: in ${name}, ${text}`),
    };
  });
}

/** Returns a warning for each folder that several lost volumes share. */
export function sharedFolderWarnings(volumes: readonly PersistentVolume[]): string[] {
  const byPath = Map.groupBy(volumes, ({ metadata, spec }) => (spec.local ?? spec.hostPath)?.path ?? metadata.name);
  return [...byPath.values()]
    .filter((same) => same.length > 1)
    .map(
      (same) => `warning: ${same.map(claimKeyOf).join(", ")} share a folder; on another node, each gets its own copy`,
    );
}

const hasMemberOn = (volume: PersistentVolume, name: string): boolean =>
  generationOf(volume)?.members.some((one) => one?.node === name) === true;

/** Returns a warning for each database that loses the two members which may alone have its newest commits. */
export function lostCommitWarnings(name: string, facts: RecoveryFacts): string[] {
  return facts.volumes.flatMap((volume) => {
    if (!hasMemberOn(volume, name)) return [];
    const left = copiesOf(volume, facts, name);
    if (left.includes(homeOf(volume)) || left.length === 0 || left.length > generationOf(volume)!.members.length - 2)
      return [];
    const source = `its standby on ${left.join(" or ")}`;
    return `warning: ${claimKeyOf(volume)} continues from ${source}, which may lack the newest commits`;
  });
}

/** Returns a warning for each database that has no node left for this member. A commit needs two members. */
export function standbyWarnings(name: string, facts: RecoveryFacts): string[] {
  const others = facts.nodes.filter(({ metadata }) => metadata.name !== name);
  const effect =
    others.filter(isNodeReady).length < 2
      ? "accepts no commit until it has a second node; or recover each lost node, set `standbys: 0`, and run `tri up`"
      : "lacks a standby until you add a node";
  return facts.volumes
    .filter((volume) => hasMemberOn(volume, name) && others.length < generationOf(volume)!.members.length)
    .map((volume) => `warning: ${claimKeyOf(volume)} ${effect}`);
}

/** Returns a warning for each project whose volumes lose backups with the node that holds them. */
export function heldBackupWarnings(name: string, { volumes }: RecoveryFacts): string[] {
  const affected = volumes.filter(
    (one) => isSavedVolume(one) && snapshotsOf(one).some(({ holder }) => holder === name),
  );
  return [...Map.groupBy(affected, ({ spec }) => spec.claimRef?.namespace)].map(([project, own]) => {
    const claims = own.map(claimKeyOf).join(", ");
    return `warning: the backups of ${claims} that ${name} holds are lost; run \`tri backup now ${project}\` afterwards`;
  });
}
