import {
  DEPLOYMENTS,
  type OwnerReference,
  PODDISRUPTIONBUDGETS,
  PODS,
  type Pod,
  type PodDisruptionBudget,
  REPLICASETS,
  REPLICATIONCONTROLLERS,
  STATEFULSETS,
  keyOf,
  labelSelectorMatches,
  splitKey,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import { isMemberHeartbeat } from "@trireme/contracts";
import { canonical } from "../../shared/canonical.ts";
import {
  BY_NODE,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  recordEvent,
  combineSubscriptions,
} from "../../shared/context.ts";
import { controllerOf, isLost, withKind } from "../../shared/ownership.ts";
import { type Scale, decideDisruptions } from "./decide.ts";

/** Computes how many pods may be evicted under each PodDisruptionBudget. The apiserver enforces it. */
export class DisruptionController implements ReconcilerSpec {
  readonly name = "disruption";
  readonly workers = 4;
  private readonly context: ControllerContext;

  constructor(context: ControllerContext) {
    this.context = context;
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { namespace, name } = splitKey(key);
    const budget = this.context.caches.budgets.get(namespace, name);
    if (budget === undefined || budget.metadata.deletionTimestamp !== undefined) return;
    const pods = this.context.caches.pods.list(namespace).filter((pod) => selects(budget, pod));
    const lost = (node: string): boolean => isLost(this.context.caches.nodes.get("", node));
    const scaleOf = (controller: OwnerReference): Scale | undefined => this.scaleIn(namespace, controller);
    const decision = decideDisruptions({ budget, pods, isLost: lost, scaleOf }, this.context.clock.now());
    for (const event of decision.events) {
      const { pod } = event;
      recordEvent(
        this.context.events,
        pod === undefined ? withKind(PODDISRUPTIONBUDGETS, budget) : withKind(PODS, pod),
        event,
      );
    }
    const { status, requeueAfterMs } = decision;
    if (canonical(status) !== canonical(budget.status ?? {})) {
      // Keep the resourceVersion precondition, so that a concurrently recorded eviction is not overwritten.
      const api = this.context.client.resource<PodDisruptionBudget>(PODDISRUPTIONBUDGETS, namespace);
      await ignoring("NotFound", api.updateStatus({ ...withKind(PODDISRUPTIONBUDGETS, budget), status }));
    }
    return requeueAfterMs === undefined ? undefined : { requeueAfterMs };
  }

  /** Returns the scale of a pod's controller. A ReplicaSet owned by a Deployment resolves to the Deployment. */
  private scaleIn(namespace: string, { kind, name, uid }: OwnerReference): Scale | undefined {
    if (kind === STATEFULSETS.kind) return scaleOfObject(this.context.caches.statefulSets.get(namespace, name), uid);
    if (kind === REPLICATIONCONTROLLERS.kind) {
      return scaleOfObject(this.context.caches.replicationControllers.get(namespace, name), uid);
    }
    if (kind !== REPLICASETS.kind) return undefined;
    const replicaSet = this.context.caches.replicaSets.get(namespace, name);
    const parent = replicaSet === undefined ? undefined : controllerOf(replicaSet);
    if (parent?.kind === DEPLOYMENTS.kind)
      return scaleOfObject(this.context.caches.deployments.get(namespace, parent.name), parent.uid);
    return scaleOfObject(replicaSet, uid);
  }

  private budgetsOf(pod: Pod): string[] {
    return this.context.caches.budgets
      .list(pod.metadata.namespace)
      .filter((budget) => selects(budget, pod))
      .map(keyOf);
  }

  watch(enqueue: (key: string) => void): () => void {
    return combineSubscriptions(
      this.context.caches.budgets.onChange(({ key }) => enqueue(key)),
      this.context.caches.pods.onChange(({ object, old }) => {
        if (isMemberHeartbeat(object, old)) return;
        for (const pod of old === undefined ? [object] : [object, old]) this.budgetsOf(pod).forEach(enqueue);
      }),
      this.context.caches.nodes.onChange(({ object, old }) => {
        if (old === undefined || isLost(old) === isLost(object)) return;
        for (const pod of this.context.caches.pods.byIndex(BY_NODE, object.metadata.name))
          this.budgetsOf(pod).forEach(enqueue);
      }),
    );
  }
}

interface Scalable {
  readonly metadata: { readonly uid?: string };
  readonly spec: { readonly replicas?: number };
}

function scaleOfObject(object: Scalable | undefined, uid: string): Scale | undefined {
  return object === undefined || object.metadata.uid !== uid ? undefined : { uid, replicas: object.spec.replicas ?? 1 };
}

function selects({ spec }: PodDisruptionBudget, { metadata }: Pod): boolean {
  return labelSelectorMatches(spec?.selector, metadata.labels);
}
