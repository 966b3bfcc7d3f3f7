import { DAEMONSETS, NODES, type DaemonSet, type Node, type Pod, type Resource, keyOf } from "@trireme/api";
import type { CachedResource } from "@trireme/controller";
import { canonical } from "../../shared/canonical.ts";
import { type ControllerContext, combineSubscriptions } from "../../shared/context.ts";
import { controllerReference } from "../../shared/ownership.ts";
import { PodController, type SyncResult } from "../pod-controller.ts";
import { podFromTemplate } from "../replicaset/pod-from-template.ts";
import { REVISION_LABEL, applyRevisions, decideRevisions, revisionHash } from "../revisions.ts";
import { decideDaemonSet } from "./decide.ts";
import { specFor } from "./node-fit.ts";

/** Runs one pod of each DaemonSet on every matching node. */
export class DaemonSetController extends PodController<DaemonSet> {
  readonly name = "daemonset";
  readonly workers = 4;

  constructor(context: ControllerContext) {
    super(context, DAEMONSETS, context.caches.daemonSets);
  }

  override watch(enqueue: (key: string) => void): () => void {
    return combineSubscriptions(
      super.watch(enqueue),
      this.context.caches.nodes.onChange(({ type, object, old }) => {
        if (type === "modified" && old !== undefined && placement(old) === placement(object)) return;
        for (const set of this.informer.list()) enqueue(keyOf(set));
      }),
    );
  }

  protected override sourcesOf(daemonSet: DaemonSet): CachedResource[] {
    return [...super.sourcesOf(daemonSet), { resource: NODES, informer: this.context.caches.nodes }];
  }

  protected async sync(daemonSet: DaemonSet, pods: readonly Pod[]): Promise<SyncResult> {
    const revision = revisionHash(daemonSet, this.context.caches.revisions.list(daemonSet.metadata.namespace));
    const nodes = this.context.caches.nodes.list();
    const observed = { daemonSet, revision, pods, nodes, isLost: this.isNodeLost };
    const { actions, status, requeueAfterMs } = decideDaemonSet(observed, this.context.clock.now());
    if (daemonSet.metadata.deletionTimestamp === undefined) await this.updateRevisions(daemonSet, revision, pods);
    await this.updateOwnerReferences(daemonSet, actions);
    const missing = actions.flatMap((action) => (action.type === "create" ? [action.node] : []));
    const createError = await this.createPods(daemonSet, missing, (node) => this.podOf(daemonSet, revision, node));
    const deleteError = await this.deletePods(daemonSet, actions);
    return { status, failure: createError ?? deleteError, requeueAfterMs };
  }

  private async updateRevisions(daemonSet: DaemonSet, revision: string, pods: readonly Pod[]): Promise<void> {
    const { name, namespace } = daemonSet.metadata;
    const used = new Set(pods.map((pod) => `${name}-${pod.metadata.labels?.[REVISION_LABEL]}`));
    const history = decideRevisions(daemonSet, this.context.caches.revisions.list(namespace), used);
    await applyRevisions(
      this.context.client,
      DAEMONSETS as Resource,
      daemonSet,
      { [REVISION_LABEL]: revision },
      history,
    );
  }

  private podOf(daemonSet: DaemonSet, revision: string, node: string): Pod {
    const { name, namespace = "" } = daemonSet.metadata;
    const reference = controllerReference(DAEMONSETS, daemonSet);
    const pod = podFromTemplate({ name, namespace, reference }, daemonSet.spec.template, this.context.prng);
    const labels = { ...pod.metadata.labels, [REVISION_LABEL]: revision };
    return { ...pod, metadata: { ...pod.metadata, labels }, spec: specFor(pod.spec, node) };
  }
}

/** Serializes the node fields that affect pod placement, for change detection. */
function placement({ metadata, spec }: Node): string {
  return canonical([metadata.labels, spec?.taints, spec?.unschedulable]);
}
