import { DEPLOYMENTS, PODS, keyOf, splitKey } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { isComposeService, leavingPatch } from "@trireme/contracts";
import { isReleasing } from "@trireme/release";
import { clusterOf } from "@trireme/scheduling";
import { type ControllerContext, type Outcome, type ReconcilerSpec, controlledBy } from "../../shared/context.ts";
import { isActive, withKind } from "../../shared/ownership.ts";
import {
  type SpreadDecision,
  type SpreadObserved,
  type SpreadState,
  decideSpread,
  initialState,
  observeNodes,
  withoutService,
} from "./decide.ts";
import { presenceOf } from "./presence.ts";

const KEY = "/cluster";

/** Spreads the replicas of stateless compose services again after a node has returned or joined. It has one key. */
export class SpreadController implements ReconcilerSpec {
  readonly name = "spread";
  readonly workers = 1;
  private readonly context: ControllerContext;
  /** The signal identifies a term. The nodes may have changed in any way between two terms of this server. */
  private term: { readonly signal: AbortSignal | undefined; state: SpreadState } | undefined;

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    enqueue(KEY);
    return this.context.caches.nodes.onChange(({ type, object }) => {
      const known = this.term?.state.nodes.get(object.metadata.name);
      if (type === "deleted" || known === undefined || presenceOf(object, known) !== known) enqueue(KEY);
    });
  }

  async reconcile(_key: string, signal?: AbortSignal): Promise<Outcome | void> {
    const now = this.context.clock.monotonic();
    const observed = this.observe();
    if (this.term === undefined || this.term.signal !== signal)
      this.term = { signal, state: initialState(observed.nodes, now) };
    const { term } = this;
    term.state = observeNodes(term.state, observed, now);
    const { move, requeueAfterMs, state } = decideSpread(term.state, observed, now);
    if (move !== undefined) {
      await this.start(move).catch((thrown: unknown) => {
        // A pod that cannot be marked must not hold up the other services.
        if (!errorFrom(thrown).retryable) term.state = withoutService(term.state, move.deployment);
        throw thrown;
      });
    }
    term.state = state;
    return requeueAfterMs === undefined ? undefined : { requeueAfterMs };
  }

  /** Needs no fresh cache: the ReplicaSet controller deletes the pod, and only once all replicas serve without it. */
  private async start({ deployment, pod, to }: NonNullable<SpreadDecision["move"]>): Promise<void> {
    const { client, clock, events } = this.context;
    const { name, namespace } = pod.metadata;
    await client.resource(PODS, namespace).patch(name, { type: "merge", body: leavingPatch(pod, clock.now()) });
    const message = `Replacing pod ${name} on ${pod.spec.nodeName}, since ${to} has fewer replicas`;
    events.normal(withKind(DEPLOYMENTS, deployment), "Spreading", message);
  }

  private observe(): SpreadObserved {
    const { caches, prng } = this.context;
    return {
      nodes: caches.nodes.list(),
      keys: () => caches.deployments.list().filter(isComposeService).map(keyOf),
      service(key) {
        const { namespace, name } = splitKey(key);
        const deployment = caches.deployments.get(namespace, name);
        if (deployment === undefined) return undefined;
        const pods = controlledBy(caches.replicaSets, deployment).flatMap((set) => controlledBy(caches.pods, set));
        return {
          deployment,
          pods: pods.filter(isActive),
          isReleasing: caches.projects.list(namespace).some(isReleasing),
        };
      },
      cluster: () =>
        clusterOf({
          nodes: caches.nodes.list(),
          pods: caches.pods.list(),
          namespaces: caches.namespaces.list(),
          services: caches.services.list(),
        }),
      prng,
    };
  }
}
