import {
  DEPLOYMENTS,
  type LabelSelector,
  type Pod,
  REPLICASETS,
  REPLICATIONCONTROLLERS,
  type ReplicaSet,
  type ReplicaSetStatus,
  type ReplicationController,
  type Resource,
} from "@trireme/api";
import { BoundedMap } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import { type ControllerContext, controlledBy, controllerKey, siblingsOf } from "../../shared/context.ts";
import { controllerReference } from "../../shared/ownership.ts";
import { inheritCompletion, withCompletion } from "../completion.ts";
import { PodController, type PodOwner, type SyncResult } from "../pod-controller.ts";
import { decideReplicaSet, isMinorProgress, withReplicaFailure } from "./decide.ts";
import { podFromTemplate } from "./pod-from-template.ts";

/** Minimum interval between reports of minor progress. Each costs a write of the Deployment too. */
const PROGRESS_EVERY_MS = 1000;
const MAX_PROGRESSING = 1024;

/** Shared logic of the ReplicaSet and ReplicationController controllers: maintains the desired replica count. */
abstract class ReplicasController<T extends PodOwner> extends PodController<T> {
  readonly workers = 8;
  private readonly kind: Resource<T>;
  /** Monotonic time from which minor progress is reported again, by UID. */
  private readonly progressDue = new BoundedMap<string | undefined, number>(MAX_PROGRESSING);

  constructor(context: ControllerContext, resource: Resource<T>, informer: Informer<T>) {
    super(context, resource, informer);
    this.kind = resource;
  }

  protected abstract toReplicaSet(object: T): ReplicaSet;

  protected async sync(object: T, pods: readonly Pod[]): Promise<SyncResult> {
    const { clock, prng } = this.context;
    const replicaSet = this.toReplicaSet(object);
    const observed = { replicaSet, pods, related: this.related(replicaSet), isLost: this.isNodeLost };
    const { actions, status, requeueAfterMs } = decideReplicaSet(observed, clock.now());
    await this.updateOwnerReferences(object, actions);
    const { name, namespace = "" } = replicaSet.metadata;
    const owner = { name, namespace, reference: controllerReference(this.kind, object) };
    const missing = actions.flatMap((action) => (action.type === "create" ? Array.from({ length: action.count }) : []));
    const createError = await this.createPods(object, missing, () =>
      inheritCompletion(podFromTemplate(owner, replicaSet.spec.template, prng), replicaSet),
    );
    const deleteError = await this.deletePods(object, actions);
    const failure = deleteError ?? createError;
    const reason = deleteError === undefined ? "FailedCreate" : "FailedDelete";
    const condition = failure && ({ reason, message: failure.message } as const);
    const next = withReplicaFailure(withCompletion(status, replicaSet, pods, clock.now()), condition, clock.now());
    const delayMs = this.statusDelayMs(replicaSet, next);
    if (delayMs === 0) return { status: next, failure, requeueAfterMs };
    return { status: replicaSet.status!, failure, requeueAfterMs: delayMs };
  }

  private statusDelayMs({ metadata: { uid }, status }: ReplicaSet, next: ReplicaSetStatus): number {
    if (!isMinorProgress(status, next)) return 0;
    const now = this.context.clock.monotonic();
    const delayMs = Math.max(0, (this.progressDue.get(uid) ?? now) - now);
    if (delayMs === 0) this.progressDue.set(uid, now + PROGRESS_EVERY_MS);
    return delayMs;
  }

  /** Returns the pods of all ReplicaSets of the same Deployment. */
  private related(replicaSet: ReplicaSet): Pod[] {
    if (controllerKey(replicaSet, DEPLOYMENTS) === undefined) return [];
    const { pods, replicaSets } = this.context.caches;
    return siblingsOf(replicaSets, replicaSet).flatMap((set) => controlledBy(pods, set));
  }
}

export class ReplicaSetController extends ReplicasController<ReplicaSet> {
  readonly name = "replicaset";

  constructor(context: ControllerContext) {
    super(context, REPLICASETS, context.caches.replicaSets);
  }

  protected toReplicaSet(replicaSet: ReplicaSet): ReplicaSet {
    return replicaSet;
  }
}

/** The ReplicationController controller. Same as for ReplicaSets, except for the selector format. */
export class ReplicationManager extends ReplicasController<ReplicationController> {
  readonly name = "replicationcontroller";

  constructor(context: ControllerContext) {
    super(context, REPLICATIONCONTROLLERS, context.caches.replicationControllers);
  }

  protected override async sync(object: ReplicationController, pods: readonly Pod[]): Promise<SyncResult> {
    const result = await super.sync(object, pods);
    // A ReplicationController has no `status.terminatingReplicas`.
    return { ...result, status: { ...result.status, terminatingReplicas: undefined } };
  }

  protected override selectorOf({ spec }: ReplicationController): LabelSelector {
    return { matchLabels: spec.selector ?? {} };
  }

  protected toReplicaSet(object: ReplicationController): ReplicaSet {
    return { ...object, spec: { ...object.spec, selector: this.selectorOf(object) } };
  }
}
