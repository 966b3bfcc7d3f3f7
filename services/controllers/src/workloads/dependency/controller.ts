import {
  DEPLOYMENTS,
  JOBS,
  type KubeObject,
  PODS,
  PROJECTS,
  type Pod,
  STATEFULSETS,
  findCondition,
  formatTime,
  keyOf,
  splitKey,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import { DEPENDS_ON } from "@trireme/contracts";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { claimNodesIn } from "../../shared/claim-nodes.ts";
import { Freshness } from "../../shared/freshness.ts";
import { decideGate, isGated, releaseStateOf } from "./decide.ts";

/** Indexes gated pods by namespace. */
const GATED = "gated";

/** Removes the scheduling gate of a pod once the services that it depends on are up. */
export class DependencyController implements ReconcilerSpec {
  readonly name = "dependency";
  readonly workers = 4;
  private readonly context: ControllerContext;
  private readonly freshness: Freshness;

  constructor(context: ControllerContext) {
    this.context = context;
    this.freshness = new Freshness(context);
    context.caches.pods.addIndex(GATED, (pod) => (isGated(pod) ? [pod.metadata.namespace ?? ""] : []));
  }

  watch(enqueue: (key: string) => void): () => void {
    const { pods, jobs, deployments, projects, statefulSets } = this.context.caches;
    const enqueueGated = ({ object }: { readonly object: KubeObject }): void => {
      for (const pod of pods.byIndex(GATED, object.metadata.namespace ?? "")) enqueue(keyOf(pod));
    };
    return combineSubscriptions(
      pods.onChange((change) => (isGated(change.object) ? enqueue(change.key) : enqueueGated(change))),
      ...[jobs, deployments, projects, statefulSets].map((informer) => informer.onChange(enqueueGated)),
    );
  }

  reconcile(key: string): Promise<Outcome | void> {
    return this.freshness.run(key, () => this.reconcileOnce(key));
  }

  private async reconcileOnce(key: string): Promise<Outcome | void> {
    const { pods, jobs, deployments, projects, statefulSets } = this.context.caches;
    const { namespace, name } = splitKey(key);
    const pod = pods.get(namespace, name);
    if (pod === undefined || !isGated(pod)) return;
    const [project] = projects.list(namespace);
    const state = {
      pods: pods.list(namespace),
      jobs: jobs.list(namespace),
      workloads: [...deployments.list(namespace), ...statefulSets.list(namespace)],
      ...claimNodesIn(this.context.caches, namespace),
      ...(project && releaseStateOf(project)),
    };
    const decision = decideGate(pod, state, this.context.clock.now());
    if (decision.type === "wait") {
      await this.report(pod, decision.message);
      return decision.recheckMs === undefined ? undefined : { requeueAfterMs: decision.recheckMs };
    }
    // A cache that is older than the pod may still hold the previous version's completed migration Job.
    const behind = [
      { resource: JOBS, informer: jobs, namespace },
      { resource: DEPLOYMENTS, informer: deployments, namespace },
      { resource: STATEFULSETS, informer: statefulSets, namespace },
      { resource: PROJECTS, informer: projects, namespace },
    ].filter(({ informer }) => informer.revision < Number(pod.metadata.resourceVersion));
    if (!this.freshness.allows(key, behind)) return;
    await this.patch(pod, { spec: { schedulingGates: [{ name: DEPENDS_ON, $patch: "delete" }] } });
  }

  private async report(pod: Pod, message: string): Promise<void> {
    const before = findCondition(pod.status, "PodScheduled");
    if (before?.message === message) return;
    const lastTransitionTime = before?.lastTransitionTime ?? formatTime(this.context.clock.now());
    const condition = { type: "PodScheduled", status: "False", reason: "SchedulingGated", message, lastTransitionTime };
    await this.patch(pod, { status: { conditions: [condition] } }, { subresource: "status" });
  }

  private async patch({ metadata }: Pod, change: object, target: { subresource?: string } = {}): Promise<void> {
    const body = { ...change, metadata: { resourceVersion: metadata.resourceVersion } };
    const pods = this.context.client.resource<Pod>(PODS, metadata.namespace);
    // The watch event of a conflicting write requeues the pod.
    await ignoring(["NotFound", "Conflict"], pods.patch(metadata.name, { type: "strategic", body, ...target }));
  }
}
