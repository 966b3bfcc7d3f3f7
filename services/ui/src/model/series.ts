import { MAX_SERIES, type UsageHistory } from "@trireme/history";

/** Null where nothing was measured. */
export type Values = readonly (number | null)[];

export interface Series {
  /** The time of the first value. */
  readonly start: number;
  readonly stepMs: number;
  readonly values: Values;
}

export interface Line extends Series {
  readonly name: string;
}

export const total = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0);
export const mean = (values: readonly number[]): number => total(values) / values.length;
export const highest = (values: readonly number[]): number => Math.max(...values);

export const measuredOf = (values: Values): number[] => values.filter((value) => value !== null);

/** Reduces the measured values to one, or to null if there are none. */
export function reduced(values: Values, reduce: (measured: readonly number[]) => number): number | null {
  const measured = measuredOf(values);
  return measured.length === 0 ? null : reduce(measured);
}

/** Reduces columns of the same times to one. */
export function combined(columns: readonly Values[], reduce: (measured: readonly number[]) => number): Values {
  const length = Math.max(0, ...columns.map((values) => values.length));
  const rowAt = (at: number): Values => columns.map((values) => values[at] ?? null);
  return Array.from({ length }, (_, at) => reduced(rowAt(at), reduce));
}

/**
 * Puts series on one axis of time, which begins with the first value and has the longest of their steps. Shorter steps
 * keep their spikes. Returns no times if there are too few for a line.
 */
export function aligned(all: readonly Series[]): { times: number[]; columns: Values[] } {
  const measured = all.filter(({ values }) => values.some((value) => value !== null));
  const step = highest(measured.map(({ stepMs }) => stepMs));
  const stepOf = ({ start, stepMs }: Series, at: number): number => Math.floor((start + at * stepMs) / step);
  const firstOf = ({ values }: Series): number => values.findIndex((value) => value !== null);
  const first = Math.min(...measured.map((one) => stepOf(one, firstOf(one))));
  const last = highest(measured.map((one) => stepOf(one, one.values.length - 1)));
  const steps = Array.from({ length: last > first ? last - first + 1 : 0 }, (_, at) => first + at);
  const columns = all.map((one) => {
    const byStep = Map.groupBy(one.values, (_, at) => stepOf(one, at));
    return steps.map((at) => reduced(byStep.get(at) ?? [], highest));
  });
  return { times: steps.map((at) => at * step), columns };
}

/** More lines cannot be distinguished. */
const MAX_LINES = 6;

/** Returns the lines that have values. If there are too many, the lowest share a line that keeps their spikes. */
export function linesOf(all: readonly Line[]): readonly Line[] {
  const lines = all.filter(({ values }) => values.some((value) => value !== null));
  if (lines.length <= MAX_LINES) return lines;
  const peakOf = ({ values }: Line): number => highest(measuredOf(values));
  const others = lines.toSorted((a, b) => peakOf(b) - peakOf(a)).slice(MAX_LINES - 1);
  const { times, columns } = aligned(others);
  const [start = 0, next = 1] = times;
  const name = `highest of ${others.length} others`;
  const shared = { name, start, stepMs: next - start, values: combined(columns, highest) };
  return [...lines.filter((one) => !others.includes(one)), shared];
}

/**
 * Returns the number of pods that ran at the same time, from the usage of one workload. A step in which pods were
 * replaced has values of the old and the new ones, so this counts those that ran across its start or its end.
 */
export function replicasOf({ start, stepMs, series }: UsageHistory): Series {
  const columns = series.map(({ memoryBytes }) => memoryBytes);
  const length = columns[0]?.length ?? 0;
  const measuredIn = (...steps: number[]): number =>
    columns.filter((values) => steps.every((at) => typeof values[at] === "number")).length;
  // A full response lacks the pods that ended first.
  const lastSteps = columns.map((values) => values.findLastIndex((value) => value !== null));
  const knownAfter = series.length < MAX_SERIES ? -1 : Math.min(...lastSteps);
  const values = Array.from({ length }, (_, at) => {
    if (at <= knownAfter || measuredIn(at) === 0) return null;
    // The pods that a rush has just added have no later step yet.
    if (at === length - 1) return measuredIn(at);
    return Math.max(1, measuredIn(at - 1, at), measuredIn(at, at + 1));
  });
  return { start, stepMs, values };
}

/** Returns the usage of all replicas of one workload together. */
export function totalUsageOf(usage: UsageHistory, field: "cpuMillicores" | "memoryBytes"): Series {
  const replicas = replicasOf(usage);
  const means = combined(
    usage.series.map((one) => one[field]),
    mean,
  );
  return { ...replicas, values: replicas.values.map((count, at) => count && count * (means[at] ?? 0)) };
}
