import {
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  isNodeReady,
} from "@trireme/api";
import { ProblemError, errorFrom } from "@trireme/base";
import {
  type ReplaceRequest,
  activeReplacementOf,
  handOverOf,
  handOverPatch,
  homeOf,
  isPinned,
  maxLossOf,
  phaseRule,
  replacementOf,
  requestPatch,
} from "@trireme/contracts";
import { type RecoveryFacts, VolumePlacer, groupVolumes, isTerminating, readFacts } from "@trireme/operations";
import type { ControllerContext, Outcome, ReconcilerSpec } from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";

const RECHECK_MS = 500;
/** The attempts to move a volume in one hand-over. Each may stop its pods. */
const MAX_ROUNDS = 3;

/** A claim with the request of a hand-over, and its volume. */
interface Move {
  readonly claim: PersistentVolumeClaim;
  readonly volume: PersistentVolume;
}

const isStaying = (node: Node | undefined): boolean => node !== undefined && isNodeReady(node) && !handOverOf(node);
const isLeaving = (node: Node | undefined): boolean =>
  node !== undefined && isNodeReady(node) && (handOverOf(node) ?? "Finished") !== "Finished";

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

/** Moves the volumes with `max_loss` off a node that is being drained or shut down. Its keys are nodes. */
export class HandOverController implements ReconcilerSpec {
  readonly name = "volume-hand-over";
  readonly workers = 1;
  private readonly context: ControllerContext;
  /** By node. */
  private readonly rounds = new Map<string, number>();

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
    for (const { claim } of moves.filter((move) => isObsolete(move, (one) => caches.nodes.get("", one))))
      await this.write(claim, undefined);
    const phase = node && handOverOf(node);
    if (phase !== "Moving") this.rounds.delete(name);
    if (phase === "Requested") await client.resource(NODES).patch(name, handOverPatch("Moving", node));
    if (phase !== "Moving") return;
    if (isLeaving(node) && (moves.length > 0 || (await this.startRound(name)))) return { requeueAfterMs: RECHECK_MS };
    await client.resource(NODES).patch(name, handOverPatch("Finished", node));
  }

  /** Returns the moves from and to a node. */
  private movesOf(name: string): Move[] {
    const { claims, volumes } = this.context.caches;
    return claims.list().flatMap((claim) => {
      const { replace, volumeName = "" } = claim.spec;
      const volume = replace?.isHandOver ? volumes.get("", volumeName) : undefined;
      return volume && [homeOf(volume), replace?.node].includes(name) ? { claim, volume } : [];
    });
  }

  /** Requests the moves that are possible. Returns whether any volume may still leave. */
  private async startRound(name: string): Promise<boolean> {
    const { client, clock, events, log } = this.context;
    const round = this.rounds.get(name) ?? 0;
    if (round === MAX_ROUNDS) return false;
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
    if (placed > 0) this.rounds.set(name, round + 1);
    return placed > 0 || idle.length < groups.length;
  }

  private async write(claim: PersistentVolumeClaim, request: ReplaceRequest | undefined): Promise<void> {
    const { name, namespace } = claim.metadata;
    await this.context.client.resource(PERSISTENTVOLUMECLAIMS, namespace).patch(name, requestPatch(claim, request));
  }
}
