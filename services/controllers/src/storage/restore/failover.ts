import { type Node, PERSISTENTVOLUMECLAIMS, type PersistentVolume, REPLACE_REQUEST, isNodeReady } from "@trireme/api";
import { ProblemError, backoffDelay } from "@trireme/base";
import { type ReplaceRequest, activeReplacementOf, maxLossOf, outageOf } from "@trireme/extensions";
import {
  type RecoveryFacts,
  type VolumeSet,
  groupVolumes,
  homeOf,
  placeVolumes,
  readFacts,
  volumesLostWith,
} from "@trireme/operations";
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

/**
 * Returns the volumes of a lost node that can continue from their copies. Volumes that pods mount together do so all or
 * not at all, since the pods would stay down although data was discarded. Pure.
 */
export function continuingVolumes(node: string, facts: RecoveryFacts): PersistentVolume[][] {
  const mayContinue = (volume: PersistentVolume): boolean => {
    const holder = failoverCopyOf(volume)?.holder;
    const claim = facts.claims.find(({ metadata }) => metadata.uid === volume.spec.claimRef?.uid);
    const isBusy = claim?.metadata.annotations?.[REPLACE_REQUEST] !== undefined;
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
    const { count = 0, nextAt = 0 } = this.attempts.get(name) ?? {};
    const isWaiting = this.msUntilAbandoned(node!) > 0 || clock.monotonic() < nextAt;
    if (!isWaiting && !own.every(activeReplacementOf)) {
      await this.failOver(name);
      this.attempts.set(name, { count: count + 1, nextAt: clock.monotonic() + backoffDelay(RETRY_BACKOFF, count) });
    }
    return { requeueAfterMs: RECHECK_MS };
  }

  private async failOver(name: string): Promise<void> {
    const { client, clock, events, log } = this.context;
    const facts = await readFacts(client);
    if (!facts.nodes.some((node) => node.metadata.name === name && outageOf(node) !== undefined)) return;
    for (const group of continuingVolumes(name, facts)) {
      const claim = facts.claims.find(({ metadata }) => metadata.uid === group[0]!.spec.claimRef?.uid)!;
      const { name: first, namespace, resourceVersion } = claim.metadata;
      let set: VolumeSet;
      try {
        set = placeVolumes(group, facts)[0]!;
      } catch (thrown) {
        if (!(thrown instanceof ProblemError)) throw thrown;
        events.warning(withKind(PERSISTENTVOLUMECLAIMS, claim), "VolumeRequestFailed", thrown.problems[0]!.message);
        continue;
      }
      const request: ReplaceRequest = {
        ...{ id: `failover-${clock.now()}`, source: "snapshot", ref: failoverCopyOf(group[0]!)!.id, isFailover: true },
        node: set.node,
        others: group.slice(1).map(({ spec }) => spec.claimRef!.name!),
      };
      const body = { metadata: { resourceVersion, annotations: { [REPLACE_REQUEST]: JSON.stringify(request) } } };
      await client.resource(PERSISTENTVOLUMECLAIMS, namespace).patch(first, { type: "merge", body });
      log.info("continuing volume from its copy", { claim: `${namespace}/${first}`, from: name, to: set.node });
    }
  }
}
