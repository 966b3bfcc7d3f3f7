import { MAX_LATENCY_MS, MAX_REQUESTS, RECENT_MS, type Traffic } from "@trireme/bus";
import type { Counts, Reading } from "./counters.ts";
import { SLOW_MS } from "./request-lines.ts";

const WINDOW_MS = 30_000;
/** Without a reading for this long, the traffic is unknown. */
const STALE_MS = 15_000;
/** A sample has the readings that the samples before it have started. This is half of their interval. */
const LAG_MS = 1000;
const NONE: Counts = { requests: 0, errors: 0, micros: 0 };

/** The requests between two readings. */
interface Step {
  readonly fromMs: number;
  readonly toMs: number;
  readonly counts: Map<string, Counts>;
}

/** Converts readings of haproxy's counters to totals and to a moving window. Times are monotonic. Performs no I/O. */
export class TrafficMeter {
  /** The counts since the first reading, for the Services of the last one. */
  readonly totals = new Map<string, Counts>();
  private last: (Reading & { readonly atMs: number }) | undefined;
  /** The worker before the present one. It may still accept a connection while it stops. */
  private replaced: number | undefined;
  private steps: readonly Step[] = [];

  /** Whether the window has no requests. */
  get isIdle(): boolean {
    return this.steps.length > 0 && this.steps.every(({ counts }) => counts.size === 0);
  }

  /** Whether the window may have a failed or slow request. Haproxy logs it only once its response has ended. */
  get mayHaveLogged(): boolean {
    const isSuspect = ({ errors, micros }: Counts): boolean => errors > 0 || micros >= SLOW_MS * 1000;
    return this.steps.some(({ counts }) => [...counts.values()].some(isSuspect));
  }

  /** The first reading is only a baseline, since the worker may be far older than the agent. */
  add(reading: Reading, atMs: number): void {
    const { last } = this;
    if (reading.worker === this.replaced) return;
    const isSameWorker = reading.worker === last?.worker;
    if (!isSameWorker) this.replaced = last?.worker;
    this.last = { ...reading, atMs };
    // A later Service of the same name may belong to another tenant.
    for (const service of [...this.totals.keys()].filter((one) => !reading.counts.has(one))) {
      for (const kept of [this.totals, ...this.steps.map(({ counts }) => counts)]) kept.delete(service);
    }
    const counts = new Map<string, Counts>();
    for (const [service, now] of reading.counts) {
      // A Service that the last reading lacks has no baseline either.
      const before = isSameWorker || last === undefined ? (last?.counts.get(service) ?? now) : NONE;
      const step = difference(now, before);
      this.totals.set(service, sum(this.totals.get(service), step));
      if (step.requests + step.errors + step.micros > 0) counts.set(service, step);
    }
    if (last === undefined) return;
    this.steps = [...this.steps, { fromMs: last.atMs, toMs: atMs, counts }].filter(
      ({ toMs }) => toMs > atMs - WINDOW_MS,
    );
  }

  /** Returns the traffic of the Services with requests, or undefined if it is unknown. */
  window(nowMs: number, failingPaths?: (service: string) => string[] | undefined): Record<string, Traffic> | undefined {
    const first = this.steps[0];
    const last = this.steps.at(-1);
    if (first === undefined || last === undefined || nowMs - last.toMs > STALE_MS) return undefined;
    const windowMs = Math.max(1, Math.round(last.toMs - first.fromMs));
    const latest = sumsOf(this.steps.filter(({ toMs }) => toMs > nowMs - LAG_MS - RECENT_MS));
    const traffic: Record<string, Traffic> = {};
    for (const [service, counts] of sumsOf(this.steps)) {
      const { requests, errors } = bounded(counts);
      if (requests === 0) continue;
      const latencyMs = Math.min(Math.round(counts.micros / requests) / 1000, MAX_LATENCY_MS);
      const recent = { ...bounded(latest.get(service) ?? NONE), failingPaths: failingPaths?.(service) ?? [] };
      traffic[service] = { windowMs, requests, errors, latencyMs, recent };
    }
    return traffic;
  }
}

function sumsOf(steps: readonly Step[]): Map<string, Counts> {
  const sums = new Map<string, Counts>();
  for (const { counts } of steps) for (const [key, step] of counts) sums.set(key, sum(sums.get(key), step));
  return sums;
}

function bounded(counts: Counts): Pick<Counts, "requests" | "errors"> {
  const requests = Math.min(counts.requests, MAX_REQUESTS);
  return { requests, errors: Math.min(counts.errors, requests) };
}

/** A counter decreases if a thread overwrites the additions of others, or if the wall clock is set back. */
function difference(now: Counts, before: Counts): Counts {
  const of = (field: keyof Counts): number => Math.max(0, now[field] - before[field]);
  return { requests: of("requests"), errors: of("errors"), micros: of("micros") };
}

function sum(a: Counts = NONE, b: Counts): Counts {
  return { requests: a.requests + b.requests, errors: a.errors + b.errors, micros: a.micros + b.micros };
}
