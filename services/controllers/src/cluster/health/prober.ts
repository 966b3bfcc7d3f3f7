import type { Pod } from "@trireme/api";
import { Semaphore } from "@trireme/base";
import { PROBE_HEADER } from "@trireme/extensions";
import { type Probed, isGoodStatus } from "@trireme/health";
import type { ControllerContext } from "../../shared/context.ts";
import type { Probe } from "../../workloads/project/endpoints.ts";

/** The time between two requests for an endpoint. It doubles up to `silent` while the endpoint has never responded. */
const INTERVAL_MS = { working: 20_000, failing: 5_000, silent: 600_000 };
/** With many endpoints, the interval grows so that the cluster sends 10 requests per second. */
const SPACING_MS = 100;
const TIMEOUT_MS = 10_000;
/** A namespace occupies at most one slot. */
const PARALLEL = 16;

interface Target extends Probed {
  /** The UID of the first pod. */
  readonly uid: string | undefined;
  /** On the monotonic clock. */
  readonly at: number;
  readonly intervalMs: number;
}

/** Requests the endpoints of applications through the pod proxy, as a release does, and keeps the latest results. */
export class Prober {
  private readonly context: ControllerContext;
  private readonly targets = new Map<string, Map<string, Target>>();
  private readonly busy = new Set<string>();
  private readonly slots = new Semaphore(PARALLEL);

  constructor(context: ControllerContext) {
    this.context = context;
  }

  /**
   * Returns the results for the endpoints of a namespace, and starts the requests that are due. Each group has the
   * requests for one endpoint, which are sent until a pod responds well. Calls `onChange` if a result has changed.
   */
  results(namespace: string, groups: readonly (readonly Probe[])[], onChange: () => void): Probed[] {
    const before = this.targets.get(namespace);
    const targets = new Map(groups.map((group) => [keyOf(group), targetOf(group, before?.get(keyOf(group)))]));
    if (targets.size === 0) this.targets.delete(namespace);
    else this.targets.set(namespace, targets);
    const now = this.context.clock.monotonic();
    const due = groups.filter((group) => {
      const { at, intervalMs } = targets.get(keyOf(group))!;
      return now >= at + Math.max(intervalMs, SPACING_MS * this.targets.size * targets.size);
    });
    if (due.length > 0 && !this.busy.has(namespace)) {
      this.busy.add(namespace);
      void this.slots.run(() => this.probe(namespace, due, onChange)).finally(() => this.busy.delete(namespace));
    }
    return groups.map((group) => targets.get(keyOf(group))!);
  }

  clear(): void {
    this.targets.clear();
  }

  private async probe(namespace: string, groups: readonly (readonly Probe[])[], onChange: () => void): Promise<void> {
    for (const group of groups) {
      const at = this.context.clock.monotonic();
      const statuses: number[] = [];
      for (const probe of group)
        if (this.targets.has(namespace) && !statuses.some(isGoodStatus)) statuses.push(await this.send(probe));
      const targets = this.targets.get(namespace);
      const target = targets?.get(keyOf(group));
      if (target === undefined || target.uid !== uidOf(group[0]!.pod)) continue;
      const hasResponded = target.hasResponded || statuses[0] !== 0;
      const backoffMs = Math.min(INTERVAL_MS.silent, Math.max(INTERVAL_MS.failing, 2 * target.intervalMs));
      const intervalMs = hasResponded ? INTERVAL_MS[isGoodStatus(statuses[0]!) ? "working" : "failing"] : backoffMs;
      const hasWorked = target.hasWorked || statuses.some(isGoodStatus);
      targets!.set(keyOf(group), { ...target, statuses, hasResponded, hasWorked, at, intervalMs });
      if (statuses.join() !== target.statuses.join()) onChange();
    }
  }

  private async send({ endpoint, path }: Probe): Promise<number> {
    const { client, log } = this.context;
    try {
      const options = { headers: { [PROBE_HEADER]: endpoint.host }, timeoutMs: TIMEOUT_MS };
      const { status, body } = await client.raw("GET", path, options);
      return (status === 200 && Number(body.toString())) || 0;
    } catch (err) {
      log.debug("failed to probe endpoint", { path, err });
      return 0;
    }
  }
}

const keyOf = ([first]: readonly Probe[]): string => Object.values(first!.endpoint).join();
const uidOf = ({ metadata }: Pod): string | undefined => metadata.uid;

/** The results for another pod say nothing about this one. */
function targetOf([first]: readonly Probe[], before: Target | undefined): Target {
  const uid = uidOf(first!.pod);
  if (before !== undefined && before.uid === uid) return before;
  const { hasWorked = false } = before ?? {};
  return {
    path: first!.endpoint.path,
    uid,
    statuses: [],
    hasResponded: false,
    hasWorked,
    at: -Infinity,
    intervalMs: 0,
  };
}
