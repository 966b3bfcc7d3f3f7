import {
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  controllerOf,
  isNodeReady,
  isPodTerminal,
  keyOf,
} from "@trireme/api";
import { ProblemError, errorFrom, ignoring } from "@trireme/base";
import {
  type ReplaceRequest,
  activeReplacementOf,
  handOverOf,
  handOverPatch,
  hasProtectedVolume,
  homeOf,
  isHandingOver,
  isPinned,
  isWaiting,
  leavingPatch,
  maxLossOf,
  phaseRule,
  replacementOf,
  requestPatch,
  startsFirst,
} from "@trireme/contracts";
import { evict, isCordonObserved } from "@trireme/controller";
import { type RecoveryFacts, VolumePlacer, groupVolumes, isTerminating, readFacts } from "@trireme/operations";
import {
  BY_NODE,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  siblingsOf,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { DEADLINE_MS, type PodsDecision, decidePods } from "./hand-over-pods.ts";

const RECHECK_MS = 250;
const RETRY_MS = 1000;
/** The attempts to move a volume in one hand-over. Each may stop its pods. */
const MAX_ROUNDS = 3;

/** A claim with the request of a hand-over, and its volume. */
interface Move {
  readonly claim: PersistentVolumeClaim;
  readonly volume: PersistentVolume;
}

/** The memory of one hand-over. A new leader starts it again. */
interface Progress {
  /** Monotonic. */
  readonly startedAt: number;
  /** The namespaces that had pods on the node. */
  readonly namespaces: ReadonlySet<string | undefined>;
  /** The attempts to move volumes. */
  rounds: number;
  /** Set once the first round has run. */
  hasStartedRound: boolean;
  /** Set once no volume can leave any more. */
  hasMovedVolumes: boolean;
}

const isStaying = (node: Node | undefined): boolean => node !== undefined && isNodeReady(node) && !handOverOf(node);
const isLeaving = (node: Node | undefined): boolean => node !== undefined && isNodeReady(node) && isHandingOver(node);

/** Whether a claim requests a move that ends by itself. A tenant can set `isHandOver` in any request. */
const isMoving = ({ spec: { replace } }: PersistentVolumeClaim): boolean =>
  replace?.isHandOver === true && replace.source === "move" && !replace.upTo;

/** Returns the volumes that leave a node. Volumes that pods mount together do so all or not at all. Pure. */
function leavingVolumes(node: string, facts: RecoveryFacts): PersistentVolume[][] {
  const own = facts.volumes.filter((one) => isPinned(one) && homeOf(one) === node && one.status?.phase === "Bound");
  return groupVolumes(own, facts).filter((group) =>
    group.every((one) => maxLossOf(one) !== undefined && !isTerminating(one.spec.claimRef?.namespace, facts)),
  );
}

/**
 * Whether a move is withdrawn. It would wait for a node that is off, and meanwhile prevent both copies and a failover.
 * A move that has stopped its pods ends by itself. Pure.
 */
function isObsolete({ claim, volume }: Move, nodeOf: (name: string) => Node | undefined): boolean {
  const { id, node = "" } = claim.spec.replace!;
  const current = replacementOf(volume);
  if (current?.id === id && (!activeReplacementOf(volume) || phaseRule(current.phase).blocks)) return false;
  return !isLeaving(nodeOf(homeOf(volume))) || !isStaying(nodeOf(node));
}

/** Moves replicas, primaries and volumes off a node that is being drained or shut down. Its keys are nodes. */
export class HandOverController implements ReconcilerSpec {
  readonly name = "hand-over";
  readonly workers = 1;
  private readonly context: ControllerContext;
  /** By node. */
  private readonly progress = new Map<string, Progress>();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    return this.context.caches.nodes.onChange(({ object, old = object }) => {
      if (handOverOf(object) ?? handOverOf(old)) enqueue(object.metadata.name);
    });
  }

  async reconcile(name: string): Promise<Outcome | void> {
    const { caches, client } = this.context;
    const node = caches.nodes.get("", name);
    const moves = this.movesOf(name);
    const retry = (await this.withdrawObsolete(moves)) ? undefined : { requeueAfterMs: RETRY_MS };
    const phase = node && handOverOf(node);
    if (phase !== "Moving") this.progress.delete(name);
    // Without the taint, a replacement could be placed on the same node.
    if (phase === "Requested" && isCordonObserved(node!))
      await client.resource(NODES).patch(name, handOverPatch("Moving", node));
    if (phase !== "Moving") return retry;
    if (isLeaving(node) && (await this.advance(node!, moves))) return { requeueAfterMs: RECHECK_MS };
    await client.resource(NODES).patch(name, handOverPatch("Finished", node));
    return retry;
  }

  /** Returns whether all writes have succeeded. A tenant can make one fail, which must not hold up the hand-over. */
  private async withdrawObsolete(moves: readonly Move[]): Promise<boolean> {
    const { caches, log } = this.context;
    let isComplete = true;
    for (const { claim } of moves.filter((move) => isObsolete(move, (one) => caches.nodes.get("", one)))) {
      await this.write(claim, undefined).catch((err: unknown) => {
        log.warn("failed to withdraw move", { claim: keyOf(claim), err });
        isComplete = false;
      });
    }
    return isComplete;
  }

  /** Starts the steps that are due. Returns whether the hand-over continues. */
  private async advance(node: Node, moves: readonly Move[]): Promise<boolean> {
    const { caches, clock } = this.context;
    const { name } = node.metadata;
    const pods = caches.pods.byIndex(BY_NODE, name).filter((pod) => !isPodTerminal(pod));
    const progress = this.progress.get(name) ?? {
      startedAt: clock.monotonic(),
      namespaces: new Set(pods.map(({ metadata }) => metadata.namespace)),
      rounds: 0,
      hasStartedRound: false,
      hasMovedVolumes: false,
    };
    this.progress.set(name, progress);
    const elapsedMs = clock.monotonic() - progress.startedAt;
    const step = await this.movePods(node, pods, elapsedMs);
    // A move that a tenant has requested must not hold up the first round.
    if (step === "Replicas" || step === "Primaries" || (moves.length > 0 && progress.hasStartedRound)) return true;
    progress.hasMovedVolumes ||= !(await this.startRound(name, progress, elapsedMs));
    progress.hasStartedRound = true;
    if (!progress.hasMovedVolumes || step === "Starting" || moves.length > 0) return true;
    // The machine may run the controllers, whose election would prolong the wait of visitors.
    const slices = [...progress.namespaces].flatMap((namespace) => caches.endpointSlices.list(namespace));
    return elapsedMs < DEADLINE_MS.all && this.stayingNodes().length > 0 && isWaiting(slices);
  }

  private stayingNodes(): Node[] {
    return this.context.caches.nodes.list().filter((one) => isStaying(one) && !one.spec?.unschedulable);
  }

  private async movePods(node: Node, pods: readonly Pod[], elapsedMs: number): Promise<PodsDecision["step"]> {
    const { caches, client, clock, log } = this.context;
    const decision = decidePods({
      node,
      staying: this.stayingNodes(),
      pods,
      siblingsOf: (pod) => siblingsOf(caches.pods, pod),
      surgingReplicasOf(pod) {
        const { namespace = "" } = pod.metadata;
        const set = caches.replicaSets.get(namespace, controllerOf(pod)?.name ?? "");
        const deployment = set && caches.deployments.get(namespace, controllerOf(set)?.name ?? "");
        return deployment && startsFirst(deployment) ? (set.spec.replicas ?? 1) : undefined;
      },
      elapsedMs,
      now: clock.now(),
    });
    // A tenant can make a write of its pod fail, which must not hold up the other pods.
    const attempt = (pod: Pod, write: Promise<unknown>): Promise<unknown> =>
      ignoring("NotFound", write).catch((err: unknown) =>
        log.warn("failed to hand over pod", { pod: keyOf(pod), err }),
      );
    for (const pod of decision.mark) {
      const { name, namespace } = pod.metadata;
      const body = leavingPatch(pod, clock.now());
      await attempt(pod, client.resource(PODS, namespace).patch(name, { type: "merge", body }));
    }
    for (const pod of decision.evict) await attempt(pod, evict(client, pod, {}));
    return decision.step;
  }

  /** Returns the moves from and to a node. */
  private movesOf(name: string): Move[] {
    const { claims, volumes } = this.context.caches;
    return claims.list().flatMap((claim) => {
      const { replace, volumeName = "" } = claim.spec;
      const volume = isMoving(claim) ? volumes.get("", volumeName) : undefined;
      // A tenant's claim may name a volume that it does not own. Its request would never end.
      if (volume === undefined || volume.spec.claimRef?.uid !== claim.metadata.uid) return [];
      return [homeOf(volume), replace?.node].includes(name) ? { claim, volume } : [];
    });
  }

  /** Requests the moves that are possible. Returns whether any volume may still leave. */
  private async startRound(name: string, progress: Progress, elapsedMs: number): Promise<boolean> {
    const { caches, client, clock, events, log } = this.context;
    if (progress.rounds === MAX_ROUNDS || !hasProtectedVolume(name, caches.volumes.list())) return false;
    const facts = await readFacts(client);
    const claimOf = ({ spec }: PersistentVolume) => facts.claims.find((one) => one.metadata.uid === spec.claimRef?.uid);
    const groups = leavingVolumes(name, facts).filter((group) => group.every(claimOf));
    const idle = groups.filter((group) => !group.some((one) => activeReplacementOf(one) ?? claimOf(one)!.spec.replace));
    const placer = new VolumePlacer(idle.flat(), { ...facts, nodes: facts.nodes.filter(isStaying) });
    let placed = 0;
    for (const group of idle) {
      const claim = claimOf(group[0]!)!;
      const others = group.slice(1).map(({ spec }) => spec.claimRef!.name!);
      try {
        const node = placer.place(group);
        placed += 1;
        await this.write(claim, { id: `hand-over-${clock.now()}`, source: "move", isHandOver: true, node, others });
        log.info("handing over volume", { volume: group[0]!.metadata.name, from: name, to: node });
      } catch (thrown) {
        const { message } = thrown instanceof ProblemError ? thrown.problems[0]! : errorFrom(thrown);
        events.warning(withKind(PERSISTENTVOLUMECLAIMS, claim), "VolumeRequestFailed", message);
      }
    }
    if (placed > 0) progress.rounds += 1;
    // Any other request may last for hours. The cache may still lack the moves of the last round.
    const awaitsRequest = elapsedMs < DEADLINE_MS.all && idle.length < groups.length;
    return placed > 0 || awaitsRequest || groups.flat().some((one) => isMoving(claimOf(one)!));
  }

  private async write(claim: PersistentVolumeClaim, request: ReplaceRequest | undefined): Promise<void> {
    const { name, namespace } = claim.metadata;
    await this.context.client.resource(PERSISTENTVOLUMECLAIMS, namespace).patch(name, requestPatch(claim, request));
  }
}
