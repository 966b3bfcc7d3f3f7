import { type Deployment, type Node, type Pod, keyOf } from "@trireme/api";
import type { Prng } from "@trireme/base";
import { LEAVING_MS, isListening, isMovable } from "@trireme/contracts";
import type { ClusterState } from "@trireme/scheduling";
import { replicasOf, rollingLimits } from "../deployment/limits.ts";
import { isComplete } from "../deployment/status.ts";
import { type Move, crowdingOf, findMove } from "./move.ts";
import { type Presence, presenceOf } from "./presence.ts";

/** How long no node must have come or gone before a pod moves, so that a node that flaps gets none. */
export const SETTLE_MS = 60_000;
/** How long after the last move or change of nodes a round waits for services that are releasing or unavailable. */
export const BUSY_MS = 900_000;
const RECHECK_MS = 1000;

/** The Deployment of a compose service. */
export interface ServiceObserved {
  readonly deployment: Deployment;
  /** Its pods that are neither finished nor terminating. */
  readonly pods: readonly Pod[];
  readonly isReleasing: boolean;
}

export interface SpreadObserved {
  readonly nodes: readonly Node[];
  /** The keys of the Deployments of all compose services. */
  readonly keys: () => readonly string[];
  readonly service: (key: string) => ServiceObserved | undefined;
  /** Builds the scheduler's snapshot, which takes a pass over all pods. */
  readonly cluster: () => ClusterState;
  readonly prng: Prng;
}

/** The memory of one leader's term. Times are monotonic. */
export interface SpreadState {
  readonly nodes: ReadonlyMap<string, Presence>;
  /** When a node last came or went. */
  readonly changedAt: number;
  /** The services that the current round has not finished, each with its crowding before its last move. */
  readonly round: ReadonlyMap<string, number>;
  readonly lastMove?: { readonly service: string; readonly uid: string | undefined; readonly at: number };
}

export interface SpreadDecision {
  readonly state: SpreadState;
  readonly move?: Move & { readonly deployment: Deployment };
  readonly requeueAfterMs?: number;
}

/** Returns the state at the start of a term. It has no round, so neither an upgrade nor a new leader moves a pod. */
export function initialState(nodes: readonly Node[], now: number): SpreadState {
  const presences = new Map(nodes.map((node) => [node.metadata.name, presenceOf(node, "present")]));
  return { nodes: presences, changedAt: now, round: new Map() };
}

/** Starts a round with all services when a node returns or joins, and restarts the delay when any node comes or goes. */
export function observeNodes(state: SpreadState, { keys, nodes }: SpreadObserved, now: number): SpreadState {
  const before = (name: string): Presence => state.nodes.get(name) ?? "away";
  const next = new Map(nodes.map((node) => [node.metadata.name, presenceOf(node, before(node.metadata.name))]));
  const changed = [...next].filter(([name, presence]) => (presence === "away") !== (before(name) === "away"));
  const hasArrival = changed.some(([, presence]) => presence === "present");
  return {
    ...state,
    nodes: next,
    changedAt: changed.length > 0 ? now : state.changedAt,
    round: hasArrival ? new Map(keys().map((key) => [key, Infinity])) : state.round,
  };
}

/**
 * Returns the next move of a round. A service leaves the round unless its last move has reduced its crowding, so every
 * round ends, wherever replacements are placed and whether or not they become available.
 */
export function decideSpread(state: SpreadState, observed: SpreadObserved, now: number): SpreadDecision {
  const { changedAt, lastMove } = state;
  if (state.round.size === 0) return { state };
  if (now < changedAt + SETTLE_MS) return { state, requeueAfterMs: changedAt + SETTLE_MS - now };
  if (isMoving(state, observed, now)) return { state, requeueAfterMs: RECHECK_MS };
  const waitsForBusy = now < Math.max(changedAt, lastMove?.at ?? changedAt) + BUSY_MS;
  const round = new Map(state.round);
  let cluster: ClusterState | undefined;
  for (const [key, lastCrowding] of state.round) {
    const service = observed.service(key);
    if (service !== undefined && mayMove(service)) {
      if (isBusy(service) && waitsForBusy) continue;
      const { deployment, pods } = service;
      const crowding = crowdingOf(pods);
      const isWorthTrying = !isBusy(service) && crowding > 0 && crowding < lastCrowding;
      const move = isWorthTrying ? findMove(pods, (cluster ??= observed.cluster()), observed.prng) : undefined;
      if (move !== undefined) {
        round.set(key, crowding);
        const next = { ...state, round, lastMove: { service: key, uid: move.pod.metadata.uid, at: now } };
        return { state: next, move: { ...move, deployment }, requeueAfterMs: RECHECK_MS };
      }
    }
    round.delete(key);
  }
  return { state: { ...state, round }, ...(round.size > 0 && { requeueAfterMs: RECHECK_MS }) };
}

/** Returns the state without the service of a move that could not be started. */
export function withoutService(state: SpreadState, deployment: Deployment): SpreadState {
  return { ...state, round: new Map([...state.round].filter(([key]) => key !== keyOf(deployment))) };
}

function isMoving({ lastMove }: SpreadState, { service }: SpreadObserved, now: number): boolean {
  if (lastMove === undefined || now >= lastMove.at + LEAVING_MS) return false;
  return service(lastMove.service)?.pods.some(({ metadata }) => metadata.uid === lastMove.uid) ?? false;
}

function mayMove({ deployment, pods }: ServiceObserved): boolean {
  return replicasOf(deployment) >= 2 && rollingLimits(deployment).maxSurge > 0 && pods.every(isMovable);
}

function isBusy({ deployment, isReleasing, pods }: ServiceObserved): boolean {
  const isWhole = pods.length === replicasOf(deployment) && pods.every(isListening);
  return isReleasing || deployment.spec.paused === true || !isWhole || !isComplete(deployment, deployment.status ?? {});
}
