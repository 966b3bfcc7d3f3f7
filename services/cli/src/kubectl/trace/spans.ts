import { type EndpointSlice, type Pod, isPodReady } from "@trireme/api";

/** Where a pod is on its way from a change to traffic, each named after the work that ends there. */
const STAGES = ["controllers", "binding", "start", "probes", "endpoints"] as const;
type Stage = (typeof STAGES)[number];

/** A part of a trace. Times are Unix milliseconds. */
export interface Span {
  readonly name: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly children: readonly Span[];
}

function reachedStages(pod: Pod): Stage[] {
  const statuses = pod.status?.containerStatuses ?? [];
  const isStarted = statuses.length > 0 && statuses.every(({ state }) => state?.running !== undefined);
  const reached = [true, Boolean(pod.spec?.nodeName), isStarted, isPodReady(pod)];
  return STAGES.filter((_, index) => reached[index]);
}

/** Records when each new pod of a rollout first reaches each stage. */
export class PodStages {
  private readonly pods = new Map<string, { name: string; times: Map<Stage, number> }>();

  observePod(pod: Pod, atMs: number): void {
    const { uid = "", name } = pod.metadata;
    const node = pod.spec?.nodeName;
    const times = this.pods.get(uid)?.times ?? new Map<Stage, number>();
    this.pods.set(uid, { name: node ? `${name} on ${node}` : name, times });
    for (const stage of reachedStages(pod)) if (!times.has(stage)) times.set(stage, atMs);
  }

  observeSlice({ endpoints }: EndpointSlice, atMs: number): void {
    for (const { targetRef, conditions } of endpoints ?? []) {
      const times = this.pods.get(targetRef?.uid ?? "")?.times;
      if (conditions?.ready === true && times?.has("endpoints") === false) times.set("endpoints", atMs);
    }
  }

  /** Returns a span for each pod, from the change at `startMs` to the last stage that the pod has reached. */
  spans(startMs: number): Span[] {
    return [...this.pods.values()].map(({ name, times }) => {
      let endMs = startMs;
      const children = STAGES.filter((stage) => times.has(stage)).map((stage): Span => {
        const previousMs = endMs;
        // Separate watches deliver in any order.
        endMs = Math.max(previousMs, times.get(stage)!);
        return { name: stage, startMs: previousMs, endMs, children: [] };
      });
      return { name, startMs, endMs, children };
    });
  }
}
