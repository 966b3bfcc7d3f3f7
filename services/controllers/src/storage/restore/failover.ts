import { type KubeObject, type Node, PERSISTENTVOLUMECLAIMS, type PersistentVolume, isNodeReady } from "@trireme/api";
import { ProblemError, backoffDelay, errorFrom, ignoring } from "@trireme/base";
import {
  type ReplaceRequest,
  activeReplacementOf,
  homeOf,
  isNodeDead,
  maxLossOf,
  outageOf,
  replaceRequestOf,
  requestPatch,
} from "@trireme/contracts";
import { type RecoveryFacts, VolumePlacer, groupVolumes, readFacts, volumesLostWith } from "@trireme/operations";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { failoverCopyOf, isEarlyRestore } from "../persistentvolume/failover-copy.ts";

const RECHECK_MS = 1000;
/** Between the attempts of one outage. Each adds to the history of a claim. */
const RETRY_BACKOFF = { baseMs: 5000, maxMs: 300_000 };
/** A longer wait is for a machine that is expected back. A restore would block other requests for its volumes. */
const PREPARE_WITHIN_MS = 30_000;

/** `Prepare` restores the copies into new folders, which gives up no write. */
type FailoverStep = "Wait" | "Prepare" | "Switch";

/** Each step has its own backoff, so that failed early restores do not delay a failover. */
interface Attempts {
  readonly step: FailoverStep;
  readonly count: number;
  /** Monotonic. */
  readonly nextAt: number;
}

/** Returns what the volumes of a lost node may do, if they wait for it for another `waitMs`. Pure. */
export function failoverStep(node: Node, waitMs: number): FailoverStep {
  if (waitMs <= 0) return "Switch";
  // A node that is only slow must be able to record further copies, which it cannot during a restore.
  return isNodeDead(node) && waitMs <= PREPARE_WITHIN_MS ? "Prepare" : "Wait";
}

/**
 * Returns the volumes of a lost node that can continue from their copies. Volumes that pods mount together do so all or
 * not at all, since the pods would stay down although data was discarded. Pure.
 */
export function continuingVolumes(node: string, facts: RecoveryFacts): PersistentVolume[][] {
  const mayContinue = (volume: PersistentVolume): boolean => {
    const holder = failoverCopyOf(volume)?.holder;
    const claim = facts.claims.find(({ metadata }) => metadata.uid === volume.spec.claimRef?.uid);
    const isBusy = claim?.spec.replace !== undefined;
    return !isBusy && facts.nodes.some((one) => one.metadata.name === holder && isNodeReady(one));
  };
  return groupVolumes(volumesLostWith(node, facts), facts).filter((group) => group.every(mayContinue));
}

/** Requests the restore of a lost node's volumes with `max_loss` from their copies. Its keys are nodes. */
export class FailoverController implements ReconcilerSpec {
  readonly name = "volume-failover";
  readonly workers = 1;
  private readonly context: ControllerContext;
  private readonly msUntilAbandoned: (node: Node) => number;
  /** By node. */
  private readonly attempts = new Map<string, Attempts>();

  /** `msUntilAbandoned` returns how long the volumes of an unreachable node still wait for it. */
  constructor(context: ControllerContext, msUntilAbandoned: (node: Node) => number) {
    this.context = context;
    this.msUntilAbandoned = msUntilAbandoned;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { nodes, volumes } = this.context.caches;
    return combineSubscriptions(
      nodes.onChange(({ object }) => !isNodeReady(object) && enqueue(object.metadata.name)),
      volumes.onChange(({ object }) => maxLossOf(object) && enqueue(homeOf(object))),
    );
  }

  async reconcile(name: string): Promise<Outcome | void> {
    const { caches, clock } = this.context;
    const node = caches.nodes.get("", name);
    // A restore fails by itself once the node is ready.
    const isReady = node !== undefined && isNodeReady(node);
    const own = isReady ? [] : caches.volumes.list().filter((one) => homeOf(one) === name && failoverCopyOf(one));
    if (own.length === 0) return void this.attempts.delete(name);
    const step = node && outageOf(node) ? failoverStep(node, this.msUntilAbandoned(node)) : "Wait";
    if (step !== "Prepare") await this.settle(own, step);
    if (this.attempts.get(name)?.step !== step) this.attempts.delete(name);
    const { count = 0, nextAt = 0 } = this.attempts.get(name) ?? {};
    if (step !== "Wait" && clock.monotonic() >= nextAt && !own.every(activeReplacementOf)) {
      await this.failOver(name, step);
      const delayMs = backoffDelay(RETRY_BACKOFF, count);
      this.attempts.set(name, { step, count: count + 1, nextAt: clock.monotonic() + delayMs });
    }
    return { requeueAfterMs: RECHECK_MS };
  }

  /** Lets the early restores of these volumes switch, or withdraws them, since they block all other requests. */
  private async settle(volumes: readonly PersistentVolume[], step: "Wait" | "Switch"): Promise<void> {
    const { caches, client } = this.context;
    for (const { name = "", namespace = "" } of volumes.map(({ spec }) => spec.claimRef ?? {})) {
      const claim = caches.claims.get(namespace, name);
      const request = claim && replaceRequestOf(claim);
      if (!request || !isEarlyRestore(request)) continue;
      const patch = requestPatch(claim, step === "Switch" ? { ...request, upTo: undefined } : undefined);
      const write = client.resource(PERSISTENTVOLUMECLAIMS, namespace).patch(name, patch);
      await this.attempt(claim, ignoring("Conflict", write));
    }
  }

  /** A tenant can make the write of its claim fail, which must not hold up those of others. */
  private async attempt(claim: KubeObject, write: Promise<unknown>): Promise<void> {
    await write.catch((thrown: unknown) => {
      const { message } = thrown instanceof ProblemError ? thrown.problems[0]! : errorFrom(thrown);
      this.context.events.warning(withKind(PERSISTENTVOLUMECLAIMS, claim), "VolumeRequestFailed", message);
    });
  }

  private async failOver(name: string, step: FailoverStep): Promise<void> {
    const facts = await readFacts(this.context.client);
    if (!facts.nodes.some((node) => node.metadata.name === name && outageOf(node) !== undefined)) return;
    const groups = continuingVolumes(name, facts);
    const placer = new VolumePlacer(groups.flat(), facts);
    for (const group of groups) {
      const claim = facts.claims.find(({ metadata }) => metadata.uid === group[0]!.spec.claimRef?.uid);
      if (claim !== undefined) await this.attempt(claim, this.request(claim, group, placer, step));
    }
  }

  private async request(
    claim: KubeObject,
    group: readonly PersistentVolume[],
    placer: VolumePlacer,
    step: FailoverStep,
  ): Promise<void> {
    const { client, clock, log } = this.context;
    const { name, namespace } = claim.metadata;
    const node = placer.place(group);
    const request: ReplaceRequest = {
      id: `failover-${clock.now()}`,
      source: "snapshot",
      ref: failoverCopyOf(group[0]!)!.id,
      isFailover: true,
      ...(step === "Prepare" && { upTo: "Preparing" }),
      node,
      others: group.slice(1).map(({ spec }) => spec.claimRef!.name!),
    };
    await client.resource(PERSISTENTVOLUMECLAIMS, namespace).patch(name, requestPatch(claim, request));
    log.info("restoring volume from its copy", { claim: `${namespace}/${name}`, from: homeOf(group[0]!), to: node });
  }
}
