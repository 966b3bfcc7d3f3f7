import { RESOURCEQUOTAS, type ResourceQuota, keyOf, splitKey } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { projectOfNamespace } from "@trireme/contracts";
import type { Collected, CustomResources } from "../../shared/custom-resources.ts";
import { canonical } from "../../shared/canonical.ts";
import {
  BY_SOURCE,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { withKind } from "../../shared/ownership.ts";
import { countUsage, mayCount, releasesQuota } from "./decide.ts";

/**
 * Delay before recounting usage after new limits take effect. The recount picks up objects that were created during the
 * first count and were therefore not charged.
 */
const RECOUNT_MS = 2_000;

/** Interval between full recalculations, which release the quota of pods stuck terminating on a failed node. */
const RESYNC_MS = 30_000;

/**
 * Calculates the initial usage of quotas and releases quota when objects are deleted. The apiserver charges for new
 * objects. The objects of a copy count in the quotas of its project.
 */
export class ResourceQuotaController implements ReconcilerSpec {
  readonly name = "resourcequota";
  readonly workers = 4;
  private readonly context: ControllerContext;
  private readonly counted: readonly Collected[];
  private readonly custom: CustomResources;

  constructor(context: ControllerContext, all: readonly Collected[], custom: CustomResources) {
    this.context = context;
    this.custom = custom;
    this.counted = all.filter(({ resource }) => resource.namespaced);
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { namespace, name } = splitKey(key);
    const quota = this.context.caches.quotas.get(namespace, name);
    if (quota === undefined || quota.metadata.deletionTimestamp !== undefined) return;
    for (const name of Object.keys(quota.spec.hard ?? {})) await this.custom.watch(name.replace("count/", ""));
    await this.custom.synced();
    const counted = [...this.counted, ...this.custom.collected].filter(({ resource }) => mayCount(quota, resource));
    // Wait until the caches have caught up with the quota's resourceVersion, so that they contain every charged object.
    // Any later charge makes the status update conflict.
    const revision = Number(quota.metadata.resourceVersion);
    const { namespaces } = this.context.caches;
    if ([namespaces, ...counted.map(({ informer }) => informer)].some((one) => one.revision < revision))
      return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const names = [namespace, ...namespaces.byIndex(BY_SOURCE, namespace).map((copy) => copy.metadata.name)];
    const objects = counted.map(
      ({ resource, informer }) => [resource, names.flatMap((one) => informer.list(one))] as const,
    );
    const status = countUsage(quota, objects, this.context.clock.now());
    if (canonical(status) !== canonical(quota.status ?? {})) {
      const api = this.context.client.resource<ResourceQuota>(RESOURCEQUOTAS, namespace);
      await ignoring("NotFound", api.updateStatus({ ...withKind(RESOURCEQUOTAS, quota), status }));
    }
    return { requeueAfterMs: isInForce(quota) ? RESYNC_MS : RECOUNT_MS };
  }

  watch(enqueue: (key: string) => void): () => void {
    const stops: (() => void)[] = [];
    const follow = ({ resource, informer }: Collected): (() => void) =>
      informer.onChange(({ type, object, old }) => {
        const quotas = type === "added" ? [] : this.quotasOf(object.metadata.namespace ?? "");
        if (quotas.length === 0) return;
        if (type === "modified" && !releasesQuota(resource, object, old!)) return;
        for (const quota of quotas) if (mayCount(quota, resource)) enqueue(keyOf(quota));
      });
    return combineSubscriptions(
      this.context.caches.quotas.onChange(({ key, type, object, old }) => {
        // Ignore usage-only updates, which the apiserver makes when it charges the quota.
        const isCharge = type === "modified" && canonical(object.spec) === canonical(old?.spec) && isInForce(object);
        if (!isCharge) enqueue(key);
      }),
      ...this.counted.map(follow),
      this.custom.follow((added) => void stops.push(follow(added))),
      () => stops.forEach((stop) => stop()),
    );
  }

  private quotasOf(name: string): ResourceQuota[] {
    const { namespaces, quotas } = this.context.caches;
    return [...new Set([name, projectOfNamespace(name, namespaces.get("", name))])].flatMap((one) => quotas.list(one));
  }
}

/** Whether `status.hard`, which the apiserver enforces, matches `spec.hard`. */
function isInForce({ spec, status }: ResourceQuota): boolean {
  return canonical(spec.hard ?? {}) === canonical(status?.hard ?? {});
}
