import { type EndpointSlice, keyOf } from "@trireme/api";

/** State of a pod's drain. Times are monotonic milliseconds. */
export interface Drain {
  readonly uid: string;
  readonly since: number;
  /**
   * Whether the pod has a deletionTimestamp. If not, the node initiated the termination, and the pod's endpoints become
   * unready rather than terminating.
   */
  readonly isDeleted: boolean;
  /**
   * The first revision that marks the pod as terminating (undefined until then) for each slice that contained it, keyed
   * by `<namespace>/<name>`. The latest revision is not used, because it keeps advancing during a rollout.
   */
  readonly slices: Readonly<Record<string, number | undefined>>;
}

/** Acknowledgement state of the Service proxy on a Ready node. */
export interface ProxyState {
  readonly node: string;
  /** Time of its last acknowledgement, or `-Infinity`. */
  readonly lastSeenAt: number;
  /** Newest applied revision of each slice. */
  readonly applied: ReadonlyMap<string, number>;
}

/** Input to {@link drainStep}. */
export interface DrainInput {
  /** Undefined until the informer has synced. */
  readonly slices: readonly EndpointSlice[] | undefined;
  readonly proxies: readonly ProxyState[];
  readonly now: number;
}

/** Outcome of a drain step: either the containers may stop, or the drain keeps waiting until its deadline. */
export type DrainResult =
  | { readonly type: "wait"; readonly until: number }
  | {
      readonly type: "go";
      readonly outcome: "unlisted" | "acknowledged" | "late";
      /** Nodes that have not acknowledged. */
      readonly behind: readonly string[];
    };

/**
 * Drain timeout. Draining precedes the grace period, so a bus outage can delay each deletion by this long. Even without
 * the bus, watches deliver changes to all nodes well within this time.
 */
export const MAX_DRAIN_MS = 2000;
/** Proxies acknowledge every second. A proxy is considered stale after three missed acknowledgements. */
export const STALE_AFTER_MS = 3000;

export function startDrain(uid: string, now: number, isDeleted = true): Drain {
  return { uid, since: now, isDeleted, slices: {} };
}

/**
 * Advances a drain and returns its new state and result. If a Ready node never acknowledges, the drain runs until it
 * times out, because that node may still be sending traffic to the pod. Pure.
 */
export function drainStep(drain: Drain, input: DrainInput): { readonly drain: Drain; readonly result: DrainResult } {
  const { now, slices } = input;
  const deadline = drain.since + MAX_DRAIN_MS;
  const next = slices === undefined ? drain : { ...drain, slices: revisionsOf(drain, slices) };
  const required = Object.entries(next.slices);
  if (slices !== undefined && required.length === 0) {
    return { drain: next, result: { type: "go", outcome: "unlisted", behind: [] } };
  }
  const behind = input.proxies.filter((proxy) => !hasApplied(proxy, required, now)).map((proxy) => proxy.node);
  if (slices !== undefined && behind.length === 0 && required.every(([, revision]) => revision !== undefined)) {
    return { drain: next, result: { type: "go", outcome: "acknowledged", behind } };
  }
  if (now >= deadline) return { drain: next, result: { type: "go", outcome: "late", behind } };
  return { drain: next, result: { type: "wait", until: deadline } };
}

function hasApplied(
  proxy: ProxyState,
  required: readonly (readonly [string, number | undefined])[],
  now: number,
): boolean {
  if (now - proxy.lastSeenAt > STALE_AFTER_MS) return false;
  return required.every(([key, revision]) => revision !== undefined && (proxy.applied.get(key) ?? 0) >= revision);
}

function revisionsOf(drain: Drain, slices: readonly EndpointSlice[]): Record<string, number | undefined> {
  const out: Record<string, number | undefined> = {};
  for (const slice of slices) {
    const key = keyOf(slice);
    const endpoint = slice.endpoints?.find((one) => one.targetRef?.uid === drain.uid);
    if (endpoint === undefined && !(key in drain.slices)) continue;
    // For a deleted pod, ignore `ready`: only `terminating` proves that the controller has observed the deletion.
    const { ready = true, terminating = false } = endpoint?.conditions ?? {};
    const isServing = endpoint !== undefined && !terminating && (drain.isDeleted || ready);
    out[key] = drain.slices[key] ?? (isServing ? undefined : revisionOf(slice));
  }
  return out;
}

export function revisionOf(slice: EndpointSlice): number {
  return Number(slice.metadata.resourceVersion ?? 0);
}
