import { CLUSTERROLES, type ClusterRole, aggregatedRules, splitKey } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { canonical } from "../../shared/canonical.ts";
import type { ControllerContext, Outcome, ReconcilerSpec } from "../../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { withKind } from "../../shared/ownership.ts";

/** Fills in each aggregated ClusterRole with the rules of the ClusterRoles that its aggregationRule selects. */
export class AggregationController implements ReconcilerSpec {
  readonly name = "clusterrole-aggregation";
  readonly workers = 1;
  private readonly context: ControllerContext;
  private readonly expectations = new Expectations();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    // A label change can affect any selector. There are few aggregated roles, so enqueue them all.
    return this.context.caches.clusterRoles.onChange(() => {
      for (const { metadata, aggregationRule } of this.context.caches.clusterRoles.list()) {
        if (aggregationRule !== undefined) enqueue(`/${metadata.name}`);
      }
    });
  }

  async reconcile(key: string): Promise<Outcome | void> {
    if (!this.expectations.met(key)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const { name } = splitKey(key);
    const role = this.context.caches.clusterRoles.get("", name);
    if (role === undefined || role.metadata.deletionTimestamp !== undefined) return;
    const rules = aggregatedRules(role, this.context.caches.clusterRoles.list());
    if (rules === undefined || canonical(rules) === canonical(role.rules ?? [])) return;
    const roles = this.context.client.resource<ClusterRole>(CLUSTERROLES);
    const written = await ignoring(["Conflict", "NotFound"], roles.update(withKind(CLUSTERROLES, { ...role, rules })));
    // The watch event for the conflicting write requeues the key.
    if (written === undefined) return;
    this.expectations.wrote(key, this.context.caches.clusterRoles, written);
    this.context.log.info("updated aggregated cluster role", { key: name, rules: rules.length });
  }
}
