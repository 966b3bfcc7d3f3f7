/** The load on each workload of a project: its requests, and what its autoscaler makes of them. */
import type { HorizontalPodAutoscaler, Service } from "@trireme/api";
import { autoscalerRange, scales } from "@trireme/contracts";
import type { SeriesHistory } from "@trireme/history";
import { counted } from "./format.ts";
import type { Workload } from "./projects.ts";
import { type Series, type Values, combined, highest, measuredOf, reduced, total } from "./series.ts";
import { selects } from "./traffic.ts";

type Finished = SeriesHistory<"requestsPerSecond" | "errorsPerSecond">;
type ServiceHistory = Finished["series"][number] & { readonly arrivalsPerSecond?: Values; readonly p95Ms?: Values };

/** A TrafficHistory. Servers and nodes of 0.5.0 report neither arrivals nor percentiles. */
export interface RequestHistory extends Finished {
  readonly series: readonly ServiceHistory[];
}

/** All but the percentile are per second. */
export type Requests = Readonly<Record<"arrivals" | "answers" | "failures" | "p95Ms", Series>>;

export interface LoadedWorkload extends Workload {
  /** Unset if no proxy has counted a request for it. */
  readonly requests: Requests | undefined;
  readonly autoscaler: HorizontalPodAutoscaler | undefined;
}

export interface LoadFacts {
  readonly history: RequestHistory | undefined;
  readonly services: readonly Service[];
  readonly autoscalers: readonly HorizontalPodAutoscaler[];
}

/** `history` and `autoscalers` must be those of the workload's namespace. */
export function withLoad(workload: Workload, { history, services, autoscalers }: LoadFacts): LoadedWorkload {
  const names = services.filter((one) => selects(one, workload)).map(({ metadata }) => metadata.name);
  const autoscaler = autoscalers.find((one) => scales(one, workload.kind.kind, workload.object.metadata.name));
  return { ...workload, requests: history && requestsOf(history, names), autoscaler };
}

function requestsOf({ start, stepMs, series }: RequestHistory, names: readonly string[]): Requests | undefined {
  const own = series.filter(({ name }) => names.includes(name));
  if (own.length === 0) return undefined;
  const join = (column: (one: ServiceHistory) => Values, reduce = total): Series => ({
    start,
    stepMs,
    values: combined(own.map(column), reduce),
  });
  return {
    arrivals: join((one) => one.requestsPerSecond.map((finished, at) => one.arrivalsPerSecond?.[at] ?? finished)),
    answers: join((one) =>
      one.requestsPerSecond.map((finished, at) => finished && Math.max(0, finished - (one.errorsPerSecond[at] ?? 0))),
    ),
    failures: join((one) => one.errorsPerSecond),
    p95Ms: join((one) => one.p95Ms ?? [], highest),
  };
}

/** The newest step may have only just begun. */
const PRESENT_STEPS = 2;

/** Returns the figures of the newest steps. `failed` is the share of the finished requests, from 0 to 1. */
export function presentOf(requests: Requests): Record<"arrivals" | "failed" | "p95Ms", number | null> {
  const newest = (figure: keyof Requests): Values => requests[figure].values.slice(-PRESENT_STEPS);
  const failures = total(measuredOf(newest("failures")));
  const finished = failures + total(measuredOf(newest("answers")));
  return {
    arrivals: measuredOf(newest("arrivals")).at(-1) ?? null,
    failed: finished > 0 ? failures / finished : null,
    p95Ms: reduced(newest("p95Ms"), highest),
  };
}

/** Returns the workloads that have requests or an autoscaler: first those with both, and among equals the busiest. */
export function chartable(workloads: readonly LoadedWorkload[]): LoadedWorkload[] {
  const rankOf = ({ requests, autoscaler }: LoadedWorkload): number => (requests ? 2 : 0) + (autoscaler ? 1 : 0);
  const arrivalsOf = ({ requests }: LoadedWorkload): number => total(measuredOf(requests?.arrivals.values ?? []));
  return workloads
    .filter((one) => rankOf(one) > 0)
    .toSorted((a, b) => rankOf(b) - rankOf(a) || arrivalsOf(b) - arrivalsOf(a));
}

/** Returns a text such as `4 of 2 to 12 replicas`, `1 of 2 replicas ready` or `2 replicas`. */
export function describeReplicas({ autoscaler, ready, wanted }: LoadedWorkload): string {
  if (autoscaler !== undefined) return autoscalerRange(autoscaler, ready);
  return ready < wanted ? `${ready} of ${counted(wanted, "replica")} ready` : counted(ready, "replica");
}

/** By the reason of a condition of the autoscaler, the most important first. */
const HOLDS: Readonly<Record<string, string>> = {
  TooManyReplicas: "Needs more than its maximum",
  ScaleUpLimit: "Grows step by step",
  ScaleUpStabilized: "Waits before it grows",
  ScaleDownStabilized: "Waits before it shrinks",
  ScaleDownLimit: "Shrinks step by step",
};

/** Returns why an autoscaled workload has another number of ready replicas than its readings call for. */
export function scalingReasonOf({ autoscaler, ready, wanted }: LoadedWorkload): string | undefined {
  if (autoscaler === undefined) return undefined;
  if (ready < wanted) return `Waits for ${wanted - ready} more`;
  const conditions = autoscaler.status?.conditions ?? [];
  // The other conditions are then those of the last reading.
  if (conditions.some(({ type, status }) => type !== "ScalingLimited" && status === "False")) return "Cannot scale";
  return Object.entries(HOLDS).find(([reason]) => conditions.some((one) => one.reason === reason))?.[1];
}
