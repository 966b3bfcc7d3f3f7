import {
  PERSISTENTVOLUMECLAIMS,
  PROJECTRESTORES,
  PROJECTS,
  type PersistentVolumeClaim,
  type Project,
  type ProjectRestore,
  jsonEqual,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import { replaceRequestOf, requestPatch } from "@trireme/contracts";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { decideParts, decideRestore } from "./decide.ts";
import { isFinished, sortRequests } from "./requests.ts";
import type { Observed } from "./start.ts";

/** How often a running restore checks its deadline and its nodes. */
const RECHECK_MS = 2000;

/** Runs the ProjectRestores of each namespace, one at a time. Its keys are namespaces. */
export class RestoreController implements ReconcilerSpec {
  readonly name = "projectrestore";
  readonly workers = 2;
  private readonly context: ControllerContext;

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { claims, projects, restores, volumes } = this.context.caches;
    const ifRunning = (namespace = ""): void => {
      if (!restores.list(namespace).every(isFinished)) enqueue(namespace);
    };
    return combineSubscriptions(
      restores.onChange(({ object }) => enqueue(object.metadata.namespace ?? "")),
      claims.onChange(({ object }) =>
        (replaceRequestOf(object)?.upTo ? enqueue : ifRunning)(object.metadata.namespace!),
      ),
      volumes.onChange(({ object: { spec } }) => spec.claimRef && ifRunning(spec.claimRef.namespace)),
      projects.onChange(({ object }) => ifRunning(object.metadata.namespace)),
    );
  }

  async reconcile(namespace: string): Promise<Outcome | void> {
    const { client } = this.context;
    const api = client.resource<ProjectRestore>(PROJECTRESTORES, namespace);
    const observed = await this.observe(namespace);
    const { open, surplus } = sortRequests(observed.restores);
    let hasChanged = false;
    for (const restore of open) {
      const status = decideRestore(observed, restore, open[0]!);
      if (jsonEqual(status, restore.status)) continue;
      await api.updateStatus({ ...restore, status });
      hasChanged = true;
    }
    // The write of a status enqueues the namespace again.
    for (const { claim, request } of hasChanged ? [] : decideParts(observed, open[0])) {
      await client.resource(PERSISTENTVOLUMECLAIMS, namespace).patch(claim.metadata.name, requestPatch(claim, request));
    }
    for (const { name, uid = "" } of surplus.map(({ metadata }) => metadata))
      await ignoring("NotFound", api.delete(name, { preconditions: { uid } }));
    return open.length > 0 ? { requeueAfterMs: RECHECK_MS } : undefined;
  }

  private async observe(namespace: string): Promise<Observed> {
    const { caches, client, clock } = this.context;
    const restores = await client.resource<ProjectRestore>(PROJECTRESTORES, namespace).list();
    return {
      restores: restores.items,
      revision: Number(restores.resourceVersion),
      claims: (await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).list()).items,
      project: await ignoring("NotFound", client.resource<Project>(PROJECTS, namespace).get(namespace)),
      backups: caches.backups.list(namespace),
      pods: caches.pods.list(namespace),
      volume: (name) => caches.volumes.get("", name),
      node: (name) => caches.nodes.get("", name),
      now: clock.now(),
    };
  }
}
