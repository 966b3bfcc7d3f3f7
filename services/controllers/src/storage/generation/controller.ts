import {
  ENDPOINTS,
  type Endpoints,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type Pod,
  isNodeReady,
  keyOf,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import {
  GENERATION,
  SCOPE_LABEL,
  SEED,
  holderOf,
  isMemberHeartbeat,
  isNodeDead,
  lastHolderOf,
  replicatedClaimOf,
} from "@trireme/contracts";
import { claimNamesOf } from "@trireme/scheduling";
import {
  BY_CLAIM,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
  recordEvent,
} from "../../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { withKind } from "../../shared/ownership.ts";
import { type Action, decideGeneration } from "./decide.ts";

/** Starts and ends the generations of volumes with standbys, and moves their homes. Its keys are volume names. */
export class GenerationController implements ReconcilerSpec {
  readonly name = "generation";
  readonly workers = 2;
  private readonly context: ControllerContext;
  private readonly expectations = new Expectations();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { claims, endpoints, nodes, pods, statefulSets, volumes } = this.context.caches;
    const ofClaim = (namespace = "", name = ""): void => {
      const volumeName = claims.get(namespace, name)?.spec.volumeName;
      if (volumeName) enqueue(volumeName);
    };
    return combineSubscriptions(
      volumes.onChange(({ object }) => enqueue(object.metadata.name)),
      claims.onChange(({ object: { spec } }) => spec.volumeName && enqueue(spec.volumeName)),
      statefulSets.onChange(({ object, old = object }) => {
        for (const set of [object, old]) ofClaim(set.metadata.namespace, replicatedClaimOf(set));
      }),
      pods.onChange(({ type, object, old }) => {
        if (type === "modified" && isMemberHeartbeat(object, old)) return;
        for (const name of claimNamesOf(object)) ofClaim(object.metadata.namespace, name);
      }),
      endpoints.onChange(({ type, object, old }) => {
        const { labels, ownerReferences = [] } = object.metadata;
        const isRenewal = type === "modified" && [holderOf, lastHolderOf].every((of) => of(object) === of(old));
        if (labels?.[SCOPE_LABEL] && !isRenewal) for (const { name } of ownerReferences) enqueue(name);
      }),
      nodes.onChange(({ type, object, old }) => {
        if (type === "modified" && [isNodeReady, isNodeDead].every((is) => is(object) === is(old ?? object))) return;
        for (const { metadata } of volumes.list()) enqueue(metadata.name);
      }),
    );
  }

  async reconcile(name: string): Promise<Outcome | void> {
    const { caches, events, prng } = this.context;
    const volume = caches.volumes.get("", name);
    if (volume === undefined) return this.expectations.forget(name);
    if (!this.expectations.met(name)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const { namespace = "", name: claimName = "", uid } = volume.spec.claimRef ?? {};
    const named = caches.claims.get(namespace, claimName);
    const claim = named?.metadata.uid === uid && named?.spec.volumeName === name ? named : undefined;
    const { actions, event } = decideGeneration({
      volume,
      hasClaim: claim !== undefined,
      sets: claim ? caches.statefulSets.list(namespace) : [],
      pods: claim ? caches.pods.byIndex(BY_CLAIM, keyOf(claim)) : [],
      endpoints: (one) => caches.endpoints.get(namespace, one),
      node: (one) => caches.nodes.get("", one),
      isBorrowed: () =>
        caches.volumes
          .list()
          .some(({ spec, status }) => spec.hostPath?.path === volume.spec.local?.path && status?.phase !== "Released"),
      revision: caches.endpoints.revision,
      random: Array.from({ length: 8 }, () => Math.floor(prng.next() * 36).toString(36)).join(""),
    });
    for (const action of actions) await this.act(name, namespace, action);
    if (event && claim) recordEvent(events, withKind(PERSISTENTVOLUMECLAIMS, claim), event);
  }

  private async act(key: string, namespace: string, action: Action): Promise<void> {
    const { caches, client } = this.context;
    const state = client.resource<Endpoints>(ENDPOINTS, namespace);
    const pods = client.resource<Pod>(PODS, namespace);
    switch (action.type) {
      case "writeRecord": {
        const api = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
        const written = await api.updateStatus(withKind(PERSISTENTVOLUMES, action.volume));
        return this.expectations.wrote(key, caches.volumes, written);
      }
      case "createState":
        return this.expectations.wrote(key, caches.endpoints, await state.create(action.object));
      case "writeState":
        return this.expectations.wrote(key, caches.endpoints, await state.update(withKind(ENDPOINTS, action.object)));
      case "deleteState": {
        const { name, resourceVersion = "" } = action.object.metadata;
        return void (await ignoring("NotFound", state.delete(name, { preconditions: { resourceVersion } })));
      }
      case "markPod": {
        const { name, uid } = action.pod.metadata;
        const annotations = { [GENERATION]: action.id, [SEED]: action.isSeed ? "true" : null };
        const body = { metadata: { uid, annotations, labels: { [SCOPE_LABEL]: action.scope } } };
        const written = await ignoring("NotFound", pods.patch(name, { type: "merge", body }));
        return written && this.expectations.wrote(key, caches.pods, written);
      }
      case "stopPod": {
        const { name, uid = "" } = action.pod.metadata;
        const options = { preconditions: { uid }, ...(action.isForced && { gracePeriodSeconds: 0 }) };
        await ignoring(["NotFound", "Conflict"], pods.delete(name, options));
      }
    }
  }
}
