import { JOBS, type Job, PODS, type Pod, apiVersionOf, keyOf, splitKey } from "@trireme/api";
import { ignoring } from "@trireme/base";
import {
  type ControllerContext,
  type ReconcilerSpec,
  combineSubscriptions,
  controlledBy,
} from "../../shared/context.ts";
import { controllerOf } from "../../shared/ownership.ts";
import { finalizersOf, isTracked } from "./tracking.ts";

/** Removes the tracking finalizer from pods that no longer belong to a Job, so that they can be deleted. */
export class OrphanedJobPods implements ReconcilerSpec {
  readonly name = "job-orphan-pod";
  readonly workers = 4;
  private readonly context: ControllerContext;

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { pods } = this.context.caches;
    const check = (pod: Pod): void => {
      if (this.isOrphan(pod)) enqueue(keyOf(pod));
    };
    return combineSubscriptions(
      pods.onChange(({ object }) => check(object)),
      this.context.caches.jobs.onChange(({ type, object, old = object }) => {
        if (type === "deleted" || old.metadata.uid !== object.metadata.uid) controlledBy(pods, old).forEach(check);
      }),
    );
  }

  async reconcile(key: string): Promise<void> {
    const { caches, client } = this.context;
    const { namespace, name } = splitKey(key);
    const pod = caches.pods.get(namespace, name);
    if (pod === undefined || !this.isOrphan(pod)) return;
    const owner = controllerOf(pod);
    if (owner !== undefined) {
      // Do a live read: the Job may not be cached yet.
      const live = await ignoring("NotFound", client.resource<Job>(JOBS, namespace).get(owner.name));
      if (live?.metadata.uid === owner.uid) return;
    }
    const { uid, resourceVersion } = pod.metadata;
    const body = { metadata: { uid, resourceVersion, finalizers: finalizersOf(pod, false) } };
    await ignoring("NotFound", client.resource<Pod>(PODS, namespace).patch(name, { type: "merge", body }));
  }

  private isOrphan(pod: Pod): boolean {
    if (!isTracked(pod)) return false;
    const owner = controllerOf(pod);
    if (owner === undefined) return true;
    // Controllers of other kinds may use the same finalizer.
    if (owner.kind !== JOBS.kind || owner.apiVersion !== apiVersionOf(JOBS)) return false;
    return this.context.caches.jobs.get(pod.metadata.namespace ?? "", owner.name)?.metadata.uid !== owner.uid;
  }
}
