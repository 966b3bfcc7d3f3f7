import { type Pod, jsonEqual } from "@trireme/api";
import { Semaphore } from "@trireme/base";
import {
  GRADE,
  type Grade,
  type Probe,
  type Probed,
  type Site,
  type Visit,
  keyOfSite,
  oldestProbes,
  sender,
  visit,
} from "@trireme/health";
import type { ControllerContext } from "../../shared/context.ts";

/** The time between two requests for an endpoint. It doubles up to `silent` while the endpoint has never responded. */
const INTERVAL_MS = { working: 20_000, failing: 5_000, silent: 600_000 };
/** With many endpoints, the interval grows so that the cluster sends 10 requests per second. */
const SPACING_MS = 100;
const TIMEOUT_MS = 10_000;
/** A namespace occupies at most one slot. */
const PARALLEL = 16;
/** Maximum number of probed sites in a namespace, and of pods for each. */
const MAX = { sites: 8, pods: 3 };

interface Target extends Omit<Probed, "path"> {
  /** The UID of the first pod. */
  readonly uid?: string | undefined;
  /** On the monotonic clock. */
  readonly at: number;
  readonly intervalMs: number;
}

/** The sites of a namespace, and the pods that may receive requests. */
interface Sites {
  readonly sites: readonly Site[];
  readonly pods: readonly Pod[];
}

/** Checks the sites of applications, and keeps the latest results. */
export class Prober {
  private readonly context: ControllerContext;
  private readonly targets = new Map<string, Map<string, Target>>();
  private readonly busy = new Set<string>();
  private readonly slots = new Semaphore(PARALLEL);

  constructor(context: ControllerContext) {
    this.context = context;
  }

  /**
   * Returns the results for the sites that have a pod, and starts the requests that are due. A site's pods are tried
   * until one has not failed. Calls `onChange` if a result has changed.
   */
  results(namespace: string, all: Sites, onChange: () => void): (Probed & { readonly service: string })[] {
    const bySite = Map.groupBy(oldestProbes(all.sites, all.pods, MAX.pods), ({ site }) => site);
    const groups = [...bySite.values()].slice(0, MAX.sites);
    const before = this.targets.get(namespace);
    const targets = new Map(
      all.sites.map((site) => [keyOfSite(site), targetOf(bySite.get(site)?.[0], before?.get(keyOfSite(site)))]),
    );
    if (targets.size === 0) this.targets.delete(namespace);
    else this.targets.set(namespace, targets);
    const now = this.context.clock.monotonic();
    const due = groups.filter((group) => {
      const { at, intervalMs } = targets.get(keyOf(group))!;
      return now >= at + Math.max(intervalMs, SPACING_MS * this.targets.size * groups.length);
    });
    if (due.length > 0 && !this.busy.has(namespace)) {
      this.busy.add(namespace);
      void this.slots
        .run(() => this.probe(namespace, due, all, onChange))
        .catch((err: unknown) => this.context.log.warn("failed to check site", { namespace, err }))
        .finally(() => this.busy.delete(namespace));
    }
    return groups.map((group) => {
      const { path, site } = group[0]!;
      return { ...targets.get(keyOf(group))!, service: site.service, path: site.rewrite ? site.path : path };
    });
  }

  clear(): void {
    this.targets.clear();
  }

  private async probe(namespace: string, groups: readonly Probe[][], all: Sites, onChange: () => void): Promise<void> {
    const send = sender(this.context.client, TIMEOUT_MS);
    for (const group of groups) {
      const at = this.context.clock.monotonic();
      const current = (): Target | undefined => this.targets.get(namespace)?.get(keyOf(group));
      const visits: Pick<Visit, "status" | "grade">[] = [];
      for (const probe of group) {
        if (visits.some(({ grade }) => grade >= Math.max(GRADE.refusal, current()?.required ?? 0)) || !current()) break;
        const { status, grade } = await visit(probe, all.sites, send);
        visits.push({ status, grade });
      }
      const target = current();
      if (target === undefined || target.uid !== group[0]!.pod.metadata.uid || visits.length === 0) continue;
      // A server error is never the usual response.
      const seen = visits.map(({ grade }) => (grade === GRADE.error ? GRADE.refusal : grade));
      const required = Math.max(target.required, ...seen) as Grade;
      const backoffMs = Math.min(INTERVAL_MS.silent, Math.max(INTERVAL_MS.failing, 2 * target.intervalMs));
      const usualMs = INTERVAL_MS[visits[0]!.grade < required ? "failing" : "working"];
      const intervalMs = required === GRADE.silent ? backoffMs : usualMs;
      this.targets.get(namespace)!.set(keyOf(group), { ...target, visits, required, at, intervalMs });
      if (!jsonEqual(visits, target.visits)) onChange();
    }
  }
}

const keyOf = ([first]: readonly Probe[]): string => keyOfSite(first!.site);

/** The results for another pod say nothing about this one, but the site must respond as well as before. */
function targetOf(first: Probe | undefined, before: Target | undefined): Target {
  const uid = first?.pod.metadata.uid;
  if (before !== undefined && before.uid === uid) return before;
  const required = first?.isDeclared ? GRADE.answer : (before?.required ?? GRADE.silent);
  return { uid, visits: [], required, at: -Infinity, intervalMs: 0 };
}
