import {
  DEMAND_WINDOWS_MS,
  type Demand,
  MAX_LATENCY_MS,
  MAX_REQUESTS,
  type Means,
  RECENT_MS,
  type Sample,
  type Traffic,
} from "@trireme/bus";
import type { Counts, Reading } from "./counters.ts";

const WINDOW_MS = DEMAND_WINDOWS_MS.long;
/** Without a reading for this long, the traffic is unknown. */
const STALE_MS = 15_000;
/** Readings follow the samples, with some jitter. This is half of their interval. */
const HALF_STEP_MS = DEMAND_WINDOWS_MS.latest / 2;
const NONE: Counts = { arrivals: 0, requests: 0, errors: 0, micros: 0 };

/** A measured wait, which stands for `weight` requests. */
interface Wait {
  readonly micros: number;
  readonly weight: number;
}

/** The requests for one Service between two readings. An abandoned request is one of the `errors`. */
interface Activity extends Counts {
  readonly abandoned: number;
  readonly waits: readonly Wait[];
}

/** An activity in all workers, with the integral of the open requests over its time. */
interface Step extends Activity {
  readonly fromMs: number;
  readonly toMs: number;
  readonly openMs: number;
}

/** The counts since the first reading, and the requests that were open at the last one. */
export interface Totals extends Counts {
  readonly open: number;
}

export interface Load extends Pick<Sample, "traffic" | "demand"> {
  /** The traffic of the last {@link RECENT_MS}, for the history: a longer mean would show a rush late. */
  readonly recentTraffic?: Sample["traffic"];
}

/** Converts readings of haproxy's workers to totals and to moving windows. Times are monotonic. Performs no I/O. */
export class TrafficMeter {
  /** For the Services of the last reading. */
  totals: ReadonlyMap<string, Totals> = new Map();
  /** The steps of the window in which a Service was not idle. */
  private steps: ReadonlyMap<string, readonly Step[]> = new Map();
  /** The times of the readings that bound the steps of the window. */
  private times: readonly number[] = [];
  /** The last reading of each worker within the window. The current worker is the first. */
  private last: readonly (Reading & { readonly atMs: number })[] = [];
  /** The start time of the newest worker. */
  private newest: number | undefined;

  /** Adds the readings of the current worker, and of the old ones that still have connections. */
  add(current: Reading, old: readonly Reading[], atMs: number): void {
    // A worker may still accept a command while it stops.
    if (this.last.slice(1).some(({ worker }) => worker === current.worker)) return;
    const readings = [current, ...old];
    const fromMs = this.times.at(-1) ?? atMs;
    const totals = new Map<string, Totals>();
    const steps = new Map<string, Step[]>();
    // Other Services are dropped, since a later one of the same name may belong to another tenant.
    for (const service of current.counters.keys()) {
      const before = this.totals.get(service);
      const activity = combine(readings.flatMap((reading) => this.activityOf(reading, service) ?? []));
      const open = sumOf(readings, (reading) => reading.open.get(service) ?? 0);
      const openMs = openTime(activity, Math.min(before?.open ?? 0, open), atMs - fromMs);
      const own = (this.steps.get(service) ?? []).filter(({ toMs }) => toMs > atMs - WINDOW_MS);
      if (activity.arrivals + activity.requests + activity.errors + activity.micros + openMs > 0)
        own.push({ ...activity, fromMs, toMs: atMs, openMs });
      if (own.length > 0) steps.set(service, own);
      totals.set(service, { ...sum([before ?? NONE, activity]), open });
    }
    this.totals = totals;
    this.steps = steps;
    this.times = [...this.times, atMs].filter((_, index, all) => (all[index + 1] ?? atMs) > atMs - WINDOW_MS);
    // An old worker does not respond while the master reloads. Its next reading must not count as a baseline.
    const missed = this.last.filter(
      (one) => one.atMs > atMs - WINDOW_MS && readings.every(({ worker }) => worker !== one.worker),
    );
    this.last = [...readings.map((one) => ({ ...one, atMs })), ...missed];
    this.newest = Math.max(this.newest ?? 0, current.worker);
  }

  /** Returns the load on the Services that are not idle. Omits the parts that are unknown. */
  load(nowMs: number, failingPaths: (service: string) => string[] = () => []): Load {
    if (this.times.length < 2) return {};
    const fromMs = this.times[0]!;
    const toMs = this.times.at(-1)!;
    if (nowMs - toMs > STALE_MS) return {};
    const windowMs = Math.max(1, Math.round(toMs - fromMs));
    const traffic: Record<string, Traffic> = {};
    const recentTraffic: Record<string, Traffic> = {};
    const demand: Record<string, Demand> = {};
    const recentFromMs =
      this.times.find((atMs) => atMs > toMs - RECENT_MS - HALF_STEP_MS && atMs < toMs) ?? this.times.at(-2)!;
    for (const [service, steps] of this.steps) {
      demand[service] = demandOf(steps, fromMs, toMs);
      if (steps.every(({ requests }) => requests === 0)) continue;
      const recent = { ...recentOf(steps, nowMs), failingPaths: failingPaths(service) };
      traffic[service] = { windowMs, ...resultsOf(steps), recent };
      const last = steps.filter((step) => step.toMs > recentFromMs && step.requests > 0);
      if (last.length > 0) recentTraffic[service] = { windowMs: Math.max(1, toMs - recentFromMs), ...resultsOf(last) };
    }
    // In a shorter time, a single request would be a high rate.
    return windowMs < HALF_STEP_MS ? { traffic } : { traffic, demand, recentTraffic };
  }

  /** Returns undefined for a reading that is only a baseline, since its worker may be far older than the agent. */
  private activityOf({ abandoned, counters, worker }: Reading, service: string): Activity | undefined {
    const isNew = worker > (this.newest ?? Infinity);
    const before = isNew ? NONE : this.last.find((one) => one.worker === worker)?.counters.get(service);
    const now = counters.get(service);
    if (before === undefined || now === undefined) return undefined;
    const responses = difference(now, before);
    const measured = now.waits.slice(0, responses.requests);
    const waits = measured.map((micros) => ({ micros, weight: responses.requests / measured.length }));
    return combine([{ ...responses, abandoned: 0, waits }, ...(abandoned.get(service) ?? []).map(abandonedAfter)]);
  }
}

function abandonedAfter(micros: number): Activity {
  return { arrivals: 0, requests: 1, errors: 1, micros, abandoned: 1, waits: [{ micros, weight: 1 }] };
}

/**
 * Estimates the integral of the open requests over a step. The waits measure short requests, and `lasting`, the lower
 * of the numbers at its two ends, measures long ones. One number alone would mistake a burst for a lasting load.
 */
function openTime({ waits }: Activity, lasting: number, stepMs: number): number {
  const waitedMs = sumOf(waits, ({ micros, weight }) => weight * Math.min(micros / 1000, stepMs));
  return Math.max(waitedMs, lasting * stepMs);
}

/** `fromMs` and `toMs` bound the readings. A step that begins before a window counts in proportion. */
function demandOf(steps: readonly Step[], fromMs: number, toMs: number): Demand {
  const meansOf = (amount: (step: Step) => number): Means => {
    const over = (windowMs: number): number => {
      const startMs = Math.max(fromMs, toMs - windowMs);
      const share = (step: Step): number =>
        step.fromMs >= startMs ? 1 : Math.max(0, step.toMs - startMs) / (step.toMs - step.fromMs || 1);
      const mean = sumOf(steps, (step) => share(step) * amount(step)) / (toMs - startMs);
      return Math.min(Math.round(mean * 1000) / 1000, MAX_REQUESTS);
    };
    const { latest, long, recent } = DEMAND_WINDOWS_MS;
    return { latest: over(latest), recent: over(recent), long: over(long) };
  };
  return {
    arrivals: meansOf(({ arrivals }) => 1000 * arrivals),
    answers: meansOf(({ errors, requests }) => 1000 * Math.max(0, requests - errors)),
    open: meansOf(({ openMs }) => openMs),
  };
}

function resultsOf(steps: readonly Step[]): Omit<Traffic, "windowMs" | "recent"> {
  const all = combine(steps);
  const { errors, requests } = bounded(all.requests, all.errors);
  const toMs = (micros: number): number => Math.min(Math.round(micros) / 1000, MAX_LATENCY_MS);
  return { requests, errors, latencyMs: toMs(all.micros / requests), p95Ms: toMs(percentile(all.waits, 0.95)) };
}

function recentOf(steps: readonly Step[], nowMs: number): Pick<Counts, "requests" | "errors"> {
  const { abandoned, errors, requests } = combine(steps.filter(({ toMs }) => toMs > nowMs - RECENT_MS + HALF_STEP_MS));
  return bounded(requests - abandoned, errors - abandoned);
}

function percentile(waits: readonly Wait[], share: number): number {
  let rest = share * sumOf(waits, ({ weight }) => weight);
  for (const { micros, weight } of waits.toSorted((a, b) => a.micros - b.micros)) {
    rest -= weight;
    if (rest <= 0) return micros;
  }
  return 0;
}

function bounded(requests: number, errors: number): Pick<Counts, "requests" | "errors"> {
  return { requests: Math.min(requests, MAX_REQUESTS), errors: Math.min(errors, requests, MAX_REQUESTS) };
}

const sumOf = <T>(all: readonly T[], value: (one: T) => number): number =>
  all.reduce((total, one) => total + value(one), 0);

function countsOf(of: (field: keyof Counts) => number): Counts {
  return { arrivals: of("arrivals"), requests: of("requests"), errors: of("errors"), micros: of("micros") };
}

/** A counter decreases if a thread overwrites the additions of others, or if the wall clock is set back. */
const difference = (now: Counts, before: Counts): Counts =>
  countsOf((field) => Math.max(0, now[field] - before[field]));

const sum = (all: readonly Counts[]): Counts => countsOf((field) => sumOf(all, (one) => one[field]));

function combine(all: readonly Activity[]): Activity {
  return { ...sum(all), abandoned: sumOf(all, (one) => one.abandoned), waits: all.flatMap((one) => one.waits) };
}
