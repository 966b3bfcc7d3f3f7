/** Decides whose data counts on a volume with standbys. Pure. DESIGN.md describes the mechanism. */
import {
  type Endpoints,
  type Node,
  type PersistentVolume,
  type Pod,
  type StatefulSet,
  isNodeReady,
  isPodTerminal,
  jsonEqual,
} from "@trireme/api";
import { assert } from "@trireme/base";
import {
  GENERATION,
  type Generation,
  LAST_HOLDER,
  LOCAL_PATH_PROVISIONER,
  MAX_STANDBYS,
  MIN_STANDBYS,
  type MemberPlace,
  SCOPE_LABEL,
  SEED,
  generationOf,
  holderOf,
  holdsVolumes,
  homeOf,
  isBystander,
  isConfirmed,
  isNodeDead,
  isStaleLock,
  leadingPlace,
  mayBackUp,
  mayHostMember,
  memberReportOf,
  membershipIn,
  placeOn,
  replacementBlock,
  replacementOf,
  replicatedClaimOf,
  scopeLabels,
  scopeOf,
  stateNamesOf,
  withGeneration,
} from "@trireme/contracts";
import type { EventSpec } from "../../shared/context.ts";
import { isReady } from "../../shared/ownership.ts";
import { movedTo, raiseEpoch, removedNode } from "../epoch/raise.ts";
import { PROVISIONED_BY, withAnnotations } from "../persistentvolume/claim-decision.ts";

/** Observed state of a volume. It reflects the controller's own writes, and may lack those of Patroni. */
export interface Observed {
  readonly volume: PersistentVolume;
  readonly hasClaim: boolean;
  /** The StatefulSets of the claim's namespace. */
  readonly sets: readonly StatefulSet[];
  /** The pods that name the claim, also those without a node. */
  readonly pods: readonly Pod[];
  readonly endpoints: (name: string) => Endpoints | undefined;
  readonly node: (name: string) => Node | undefined;
  /** Whether another project mounts the home's folder by its path. */
  readonly isBorrowed: () => boolean;
  /** The revision of the store. */
  readonly revision: number;
  /** Eight random characters of a DNS label, for a new id or token. */
  readonly random: string;
}

/** Updates and the deletion of Endpoints have the observed resourceVersion as a precondition. */
export type Action =
  | { readonly type: "writeRecord"; readonly volume: PersistentVolume }
  | { readonly type: "createState" | "writeState" | "deleteState"; readonly object: Endpoints }
  | {
      readonly type: "markPod";
      readonly pod: Pod;
      readonly id: string;
      readonly scope: string;
      readonly isSeed: boolean;
    }
  | { readonly type: "stopPod"; readonly pod: Pod; readonly isForced: boolean };

/** The actions run in their order, and the first failure skips the rest. */
export interface Decision {
  readonly actions: readonly Action[];
  readonly event?: EventSpec | undefined;
}

const warning = (reason: string, message: string): EventSpec => ({ type: "Warning", reason, message });
const sizeOf = ({ spec }: StatefulSet): number => spec.replicas ?? 1;

function isAvailable({ node }: Observed, name: string): boolean {
  const found = node(name);
  return found !== undefined && isNodeReady(found);
}

function write(volume: PersistentVolume, generation: Generation): Action {
  return { type: "writeRecord", volume: withGeneration(volume, generation) };
}

/** Returns the StatefulSets that need a generation on the volume. A stopped one does not. */
function wantedBy({ hasClaim, sets, volume }: Observed): StatefulSet[] {
  return sets
    .filter((set) => hasClaim && replicatedClaimOf(set) === volume.spec.claimRef?.name)
    .filter((set) => !set.metadata.deletionTimestamp && sizeOf(set) > MIN_STANDBYS && sizeOf(set) <= MAX_STANDBYS + 1);
}

export function decideGeneration(observed: Observed): Decision {
  const generation = generationOf(observed.volume);
  const { actions, event } = generation ? proceed(observed, generation) : start(observed);
  return { actions: [...actions, ...stopPods(observed, generation)], event };
}

function start(observed: Observed): Decision {
  const { pods, random, volume } = observed;
  const [set] = wantedBy(observed);
  if (set === undefined || !isConfirmed(observed)) return { actions: [] };
  if (volume.metadata.annotations?.[PROVISIONED_BY] !== LOCAL_PATH_PROVISIONER || observed.isBorrowed()) {
    const message = "standbys need a volume of the built-in class local-path that no other project mounts";
    return { actions: [], event: warning("StandbysRefused", message) };
  }
  const isWriter = (pod: Pod): boolean =>
    Boolean(pod.spec.nodeName) && holdsVolumes(pod) && !membershipIn(volume, pod) && !isBystander(volume, pod);
  const node = homeOf(volume);
  if (!mayBackUp(volume) || !isAvailable(observed, node) || pods.some(isWriter)) return { actions: [] };
  const continued = raiseEpoch(volume, { outcome: "Continued" });
  const members = Array.from({ length: sizeOf(set) }, (_, i) => (i === 0 ? { node, token: random } : null));
  return {
    actions: [write(continued, { id: random, workload: set.metadata.name, members, phase: "Starting" })],
    event: { type: "Normal", reason: "GenerationStarted", message: `the members start from the data on node ${node}` },
  };
}

/** What a generation needs next. */
type State =
  /** The lock names another member than the home. */
  | "LeaderChanged"
  /** Its state is being deleted. */
  | "Ending"
  /** A restore or an import brings its own data, so no member's folder is needed. */
  | "Overwritten"
  /** A move or another workload needs the volume, or Patroni's state was deleted. */
  | "Unwanted"
  /** Patroni's state has not been created yet. */
  | "New"
  | "Serving";

const lockOf = ({ endpoints }: Observed, generation: Generation) => endpoints(scopeOf(generation));

function missingState({ endpoints }: Observed, generation: Generation): string[] {
  return stateNamesOf(scopeOf(generation)).filter((name) => endpoints(name) === undefined);
}

/** Returns the place of the lock's last holder. */
function lastLeader(observed: Observed, generation: Generation): MemberPlace | undefined {
  return leadingPlace({ ...generation, ...RUNNING }, lockOf(observed, generation));
}

function stateOf(observed: Observed, generation: Generation): State {
  const { pods, volume } = observed;
  // Nothing else happens before the home has followed, so the deletion of the lock cannot lose its last holder.
  if ((lastLeader(observed, generation)?.node ?? homeOf(volume)) !== homeOf(volume)) return "LeaderChanged";
  if (generation.phase === "Ending") return "Ending";
  if (replacementBlock(volume)) return replacementOf(volume)?.source === "move" ? "Unwanted" : "Overwritten";
  if (isSuperseded(observed, generation)) return "Unwanted";
  if (missingState(observed, generation).length === 0) return "Serving";
  return generation.phase === "Starting" && !pods.some((pod) => idOf(pod) === generation.id) ? "New" : "Unwanted";
}

/** A generation ends only in a confirmed epoch, since raising another could hide a newer folder. */
function proceed(observed: Observed, generation: Generation): Decision {
  const { node, volume } = observed;
  const ending = { actions: [write(volume, { ...generation, phase: "Ending" })] };
  switch (stateOf(observed, generation)) {
    case "LeaderChanged": {
      const name = lastLeader(observed, generation)!.node;
      return { actions: [{ type: "writeRecord", volume: movedTo(volume, node(name) ?? removedNode(volume, name)) }] };
    }
    case "Ending":
      return isConfirmed(observed) ? end(observed, generation) : { actions: [] };
    case "Overwritten":
      return isConfirmed(observed) ? ending : { actions: [] };
    case "New":
      return { actions: missingState(observed, generation).map((name) => createState(volume, generation, name)) };
    case "Unwanted": {
      const election = reopenElection(observed, generation);
      if (election !== undefined) return election;
      if (isLeaderReady(observed, generation) && isConfirmed(observed)) return ending;
      const message = `the newest data may not be on a ready node: start ${generation.workload} with its standbys first`;
      return { actions: maintain(observed, generation), event: warning("GenerationKept", message) };
    }
    case "Serving":
      return (
        reopenElection(observed, generation) ??
        revokePrimary(observed, generation) ?? { actions: maintain(observed, generation) }
      );
  }
}

/**
 * Releases the lock of a primary whose machine is dead, so that the standbys need not wait for its expiry. Their votes
 * protect the commits even if the primary still runs; see deploy/patroni/DESIGN.md.
 */
function revokePrimary(observed: Observed, generation: Generation): Decision | undefined {
  const lock = lockOf(observed, generation)!;
  const host = observed.node(lastLeader(observed, generation)?.node ?? "");
  if (holderOf(lock) === undefined || host === undefined || !isNodeDead(host)) return undefined;
  // The machine has returned, and only its agent has not reported yet.
  const isRenewed = Number(lock.metadata.resourceVersion) > Number(host.metadata.resourceVersion);
  if (isRenewed || observed.pods.some((pod) => memberReportOf(pod).hasOldKit)) return undefined;
  const message = `node ${host.metadata.name} is dead, so the standbys elect a new primary`;
  const object = withAnnotations(lock, { leader: undefined });
  return { actions: [{ type: "writeState", object }], event: warning("PrimaryRevoked", message) };
}

/** The standbys' folders are deleted after the end, so the one that counts must be known, and on a ready node. */
function isLeaderReady(observed: Observed, generation: Generation): boolean {
  const lock = lockOf(observed, generation);
  const isKnown = lock === undefined || leadingPlace(generation, lock) !== undefined;
  return isKnown && isAvailable(observed, homeOf(observed.volume));
}

/** Records the members' places, and then admits their pods. */
function maintain(observed: Observed, generation: Generation): Action[] {
  const members = placesOf(observed, generation, lockOf(observed, generation));
  const next = { ...generation, members, ...(lastLeader(observed, generation) && RUNNING) };
  if (!jsonEqual(next, generation)) return [write(observed.volume, next)];
  return missingState(observed, generation).length > 0 ? [] : markPods(observed, generation);
}

const RUNNING = { phase: "Running" } as const;
const idOf = ({ metadata }: Pod): string | undefined => metadata.annotations?.[GENERATION];

/** Whether the volume is needed for something else. No other pod ends the generation of a running StatefulSet. */
function isSuperseded(observed: Observed, { members, workload }: Generation): boolean {
  const { hasClaim, pods, volume } = observed;
  const own = wantedBy(observed).find(({ metadata }) => metadata.name === workload);
  if (own !== undefined) return sizeOf(own) < members.length;
  const isOther = (pod: Pod): boolean => membershipIn(volume, pod)?.workload !== workload && !isBystander(volume, pod);
  return !hasClaim || pods.some((pod) => isOther(pod) && !isPodTerminal(pod) && !pod.metadata.deletionTimestamp);
}

/** Deletes the lock, which no member can create. The precondition fails if another member has taken it. */
function end({ endpoints, volume }: Observed, generation: Generation): Decision {
  const state = stateNamesOf(scopeOf(generation)).flatMap((name) => endpoints(name) ?? []);
  const home = homeOf(volume);
  if (state.length > 0) return { actions: state.map((object) => ({ type: "deleteState", object })) };
  assert(placeOn(generation, home) !== undefined, "the home of a generation is one of its members");
  const plain = raiseEpoch(volume, { outcome: "Continued", generation: generation.id });
  return {
    actions: [{ type: "writeRecord", volume: plain }],
    event: { type: "Normal", reason: "GenerationEnded", message: `only the data on node ${home} counts` },
  };
}

function createState({ metadata, spec }: PersistentVolume, generation: Generation, name: string): Action {
  const ownerReferences = [{ apiVersion: "v1", kind: "PersistentVolume", name: metadata.name, uid: metadata.uid! }];
  const own = { name, namespace: spec.claimRef!.namespace!, labels: scopeLabels(scopeOf(generation)), ownerReferences };
  return { type: "createState", object: { apiVersion: "v1", kind: "Endpoints", metadata: own } };
}

/**
 * Makes Patroni elect the member with the most WAL among all that remain, if its own record cannot be used: it is from
 * before a restore of the cluster's state, or too many of its voters have lost their nodes.
 */
function reopenElection(observed: Observed, generation: Generation): Decision | undefined {
  const { endpoints, node, revision, volume } = observed;
  const { members, workload } = generation;
  if (missingState(observed, generation).length > 0) return undefined;
  const lock = endpoints(scopeOf(generation))!;
  const sync = endpoints(`${scopeOf(generation)}-sync`)!;
  const left = members.flatMap((place, i) => (place && node(place.node) ? { ...place, name: `${workload}-${i}` } : []));
  const copies = left.filter(({ hasCopy }) => hasCopy);
  const { leader = "", quorum = "0", sync_standby: standbys = "" } = sync.metadata.annotations ?? {};
  const voters = copies.filter(({ name }) => [leader, ...standbys.split(",")].includes(name));
  const isStale = isStaleLock(lock, revision);
  // A leader replaces its voters by itself.
  const isLeaderless = holderOf(lock) === undefined || node(homeOf(volume)) === undefined;
  const hasShrunk = left.length < members.filter(Boolean).length;
  const isStuck = isLeaderless && hasShrunk && copies.length > 0 && voters.length <= Number(quorum);
  if (!isStale && !isStuck) return undefined;
  const all = withAnnotations(sync, {
    // Patroni lets the member that is named here lead without any vote, and ignores an empty record.
    leader: "none",
    sync_standby: left.map(({ name }) => name).join(),
    // Each commit is on two members, so a candidate needs the votes of all others but one.
    quorum: String(Math.max(0, Math.min(members.length - 2, copies.length - 1))),
  });
  const open = withAnnotations(lock, {
    leader: undefined,
    optime: undefined,
    ...(isStale && { [LAST_HOLDER]: undefined }),
  });
  // Each order leaves the condition true after a crash between the two. Admission keeps members from a stale lock.
  const actions = (isStale ? [all, open] : [open, all]).map((object): Action => ({ type: "writeState", object }));
  const message = isStale
    ? "the cluster's state was restored, so the members compare their data and elect a primary again"
    : "the nodes of several members were removed, so the others elect a primary without the commits that only those had";
  return { actions, event: warning("ElectionReopened", message) };
}

/** Ties each ordinal to the node of its first pod, and frees it when that node is removed. */
function placesOf(observed: Observed, generation: Generation, lock: Endpoints | undefined): Generation["members"] {
  const { node, random, volume } = observed;
  const leader = holderOf(lock) && isAvailable(observed, homeOf(volume)) ? homeOf(volume) : undefined;
  const own = wantedBy(observed).find(({ metadata }) => metadata.name === generation.workload);
  const members = [...generation.members];
  while (own && members.length < sizeOf(own)) members.push(null);
  for (const [ordinal, place] of members.entries()) {
    const pod = podOf(observed, generation, ordinal);
    const host = node(pod?.spec.nodeName ?? "");
    if (place === null) {
      if (host && mayHostMember({ ...generation, members }, ordinal, host))
        members[ordinal] = { node: host.metadata.name, token: `${random}-${ordinal}` };
    } else if (node(place.node) === undefined) {
      // An empty folder must not take the name of a member that may be the only one with the newest commits.
      if (leader !== undefined) members[ordinal] = null;
    } else if (place.node === leader || (pod && idOf(pod) === generation.id && isReady(pod)))
      members[ordinal] = { ...place, hasCopy: true };
  }
  return members;
}

function podOf({ pods }: Observed, { workload }: Generation, ordinal: number): Pod | undefined {
  return pods.find(({ metadata }) => metadata.name === `${workload}-${ordinal}` && !metadata.deletionTimestamp);
}

/** The agent mounts the folder of a member only after this. */
function markPods(observed: Observed, generation: Generation): Action[] {
  const { id, members, phase } = generation;
  const scope = scopeOf(generation);
  return members.flatMap((place, ordinal): Action[] => {
    const pod = podOf(observed, generation, ordinal);
    if (!pod || !place || pod.spec.nodeName !== place.node || (idOf(pod) ?? id) !== id) return [];
    const { annotations = {}, labels } = pod.metadata;
    const isSeed = ordinal === 0 && phase === "Starting";
    const isMarked = idOf(pod) === id && labels?.[SCOPE_LABEL] === scope && SEED in annotations === isSeed;
    return isMarked || !membershipIn(observed.volume, pod) ? [] : [{ type: "markPod", pod, id, scope, isSeed }];
  });
}

/**
 * Stops the members of an ended generation, and those on a wrong node. A lost node never confirms the end of a member,
 * whose name is needed again. The agent keeps two pods from one folder, and a deleted pod cannot take the lock.
 */
function stopPods(observed: Observed, generation: Generation | undefined): Action[] {
  return observed.pods.flatMap((pod): Action[] => {
    const member = membershipIn(observed.volume, pod);
    const name = pod.spec.nodeName;
    if (member === undefined || !name) return [];
    const host = observed.node(name);
    const isMisplaced = generation && host && !mayHostMember(generation, member.ordinal, host);
    const isStale = (idOf(pod) !== undefined && idOf(pod) !== generation?.id) || isMisplaced;
    const isForced = !isAvailable(observed, name);
    const isDue = pod.metadata.deletionTimestamp ? isForced && pod.metadata.deletionGracePeriodSeconds !== 0 : isStale;
    return isDue ? [{ type: "stopPod", pod, isForced }] : [];
  });
}
