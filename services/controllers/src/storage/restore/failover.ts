import { type KubeObject, type Node, PERSISTENTVOLUMECLAIMS, type PersistentVolume, isNodeReady } from "@trireme/api";
import { ProblemError, backoffDelay, errorFrom } from "@trireme/base";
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
import { failoverCopyOf } from "../persistentvolume/failover-copy.ts";

const RECHECK_MS = 1000;
/** Between the attempts of one outage. Each adds to the history of a claim. */
const RETRY_BACKOFF = { baseMs: 5000, maxMs: 300_000 };
/** A longer wait is for a machine that is expected back. A restore would block other requests for its volumes. */
const PREPARE_WITHIN_MS = 30_000;

/** `Prepare` restores the copies into new folders, which gives up no write. */
type FailoverStep = "Wait" | "Prepare" | "Switch";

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
  /** By node. `nextAt` is monotonic. */
  private readonly attempts = new Map<string, { readonly count: number; readonly nextAt: number }>();

  /** `msUntilAbandoned` returns how long the volumes of an unreachable node still wait for it. */
  constructor(context: ControllerContext, msUntilAbandoned: (node: Node) => number) {
    this.context = context;
    this.msUntilAbandoned = msUntilAbandoned;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { nodes, volumes } = this.context.caches;
    return combineSubscriptions(
      nodes.onChange(({ object }) => outageOf(object) && enqueue(object.metadata.name)),
      volumes.onChange(({ object }) => maxLossOf(object) && enqueue(homeOf(object))),
    );
  }

  async reconcile(name: string): Promise<Outcome | void> {
    const { caches, clock } = this.context;
    const node = caches.nodes.get("", name);
    const isLost = node !== undefined && outageOf(node) !== undefined;
    const own = isLost ? caches.volumes.list().filter((one) => homeOf(one) === name && failoverCopyOf(one)) : [];
    if (own.length === 0) return void this.attempts.delete(name);
    const step = failoverStep(node!, this.msUntilAbandoned(node!));
    await this.settle(own, step);
    const { count = 0, nextAt = 0 } = this.attempts.get(name) ?? {};
    if (step !== "Wait" && clock.monotonic() >= nextAt && !own.every(activeReplacementOf)) {
      await this.failOver(name, step);
      this.attempts.set(name, { count: count + 1, nextAt: clock.monotonic() + backoffDelay(RETRY_BACKOFF, count) });
    }
    return { requeueAfterMs: RECHECK_MS };
  }

  /** Lets the prepared restores of these volumes switch, or withdraws them if the wait has become longer. */
  private async settle(volumes: readonly PersistentVolume[], step: FailoverStep): Promise<void> {
    const { caches, client, log } = this.context;
    for (const { name = "", namespace = "" } of step === "Prepare"
      ? []
      : volumes.map(({ spec }) => spec.claimRef ?? {})) {
      const claim = caches.claims.get(namespace, name);
      const request = claim && replaceRequestOf(claim);
      if (!request?.isFailover || request.upTo === undefined) continue;
      const next = step === "Switch" ? { ...request, upTo: undefined } : undefined;
      // A tenant can make this write fail, which must not hold up other claims. The next check repeats it.
      await client
        .resource(PERSISTENTVOLUMECLAIMS, namespace)
        .patch(name, requestPatch(claim!, next))
        .catch((err: unknown) =>
          log.warn("failed to update prepared failover", { claim: `${namespace}/${name}`, err }),
        );
    }
  }

  private async failOver(name: string, step: FailoverStep): Promise<void> {
    const { client, events } = this.context;
    const facts = await readFacts(client);
    if (!facts.nodes.some((node) => node.metadata.name === name && outageOf(node) !== undefined)) return;
    const groups = continuingVolumes(name, facts);
    const placer = new VolumePlacer(groups.flat(), facts);
    for (const group of groups) {
      const claim = facts.claims.find(({ metadata }) => metadata.uid === group[0]!.spec.claimRef?.uid);
      if (claim === undefined) continue;
      // A tenant can make the request for its claim fail, which must not hold up those of others.
      await this.request(claim, group, placer, step).catch((thrown: unknown) => {
        const { message } = thrown instanceof ProblemError ? thrown.problems[0]! : errorFrom(thrown);
        events.warning(withKind(PERSISTENTVOLUMECLAIMS, claim), "VolumeRequestFailed", message);
      });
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
