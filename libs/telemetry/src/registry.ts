import { assert } from "@trireme/base";
import prom from "prom-client";

/** Label values of a sample. They must come from bounded sets such as results or codes, never from object names. */
export type Labels<L extends string> = Readonly<Partial<Record<L, string | number>>>;

export interface Counter<L extends string = never> {
  inc(labels?: Labels<L>, by?: number): void;
}

/** A counter whose labels can be bound in advance, for hot paths. */
export interface CounterFamily<L extends string = never> extends Counter<L> {
  series(labels: Labels<L>): { inc(by?: number): void };
}

export interface Gauge<L extends string = never> {
  set(value: number, labels?: Labels<L>): void;
  inc(labels?: Labels<L>, by?: number): void;
  dec(labels?: Labels<L>, by?: number): void;
  /** Removes a series, e.g. when a member leaves the cluster. */
  remove(labels: Labels<L>): void;
}

/** Counts observations in buckets, in seconds or bytes. */
export interface Histogram<L extends string = never> {
  observe(value: number, labels?: Labels<L>): void;
}

/** A histogram whose labels can be bound in advance, for hot paths. */
export interface HistogramFamily<L extends string = never> extends Histogram<L> {
  series(labels: Labels<L>): { observe(value: number): void };
}

/**
 * The metrics of a component. Registering a name again returns the same metric; a different type or different labels
 * fail an assertion.
 */
export interface Registry {
  readonly contentType: string;
  counter<L extends string = never>(name: string, help: string, labels?: readonly L[]): CounterFamily<L>;
  /** Registers a gauge. `collect`, if given, runs before each scrape. */
  gauge<L extends string = never>(
    name: string,
    help: string,
    labels?: readonly L[],
    collect?: (gauge: Gauge<L>) => void | Promise<void>,
  ): Gauge<L>;
  histogram<L extends string = never>(
    name: string,
    help: string,
    labels?: readonly L[],
    buckets?: readonly number[],
  ): HistogramFamily<L>;
  /** Renders all metrics in the Prometheus text format. */
  render(): Promise<string>;
}

export interface RegistryOptions {
  /** Include process metrics (CPU, memory, open files, event loop lag). Default true. */
  readonly processMetrics?: boolean;
}

/** Histogram buckets from 1 ms to 30 s. Standard alerting rules rely on the 1, 5 and 30 s buckets. */
export const DURATION_BUCKETS: readonly number[] = [
  0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30,
];

/** Sampling interval for event loop lag. Each sample wakes up the thread. */
const EVENT_LOOP_SAMPLE_MS = 500;

/** Key of the global that exposes a worker thread's latest registry to its parent; see services/control. */
const THREAD_REGISTRY = Symbol.for("trireme.registry");

/** Discards all values. Used where a caller passes no registry. */
export const noopMetric = { inc() {}, dec() {}, set() {}, remove() {}, observe() {} };

function addProcessMetrics(register: prom.Registry): void {
  prom.collectDefaultMetrics({ register, eventLoopMonitoringPrecision: EVENT_LOOP_SAMPLE_MS });
  // Node records the time between two samples. Subtract the interval to obtain the lag.
  for (const statistic of ["min", "max", "mean", "p50", "p90", "p99"]) {
    const gauge = register.getSingleMetric(`nodejs_eventloop_lag_${statistic}_seconds`) as prom.Gauge;
    const set = gauge.set.bind(gauge);
    gauge.set = (_labels, seconds?: number) => set(Math.max(0, (seconds ?? 0) - EVENT_LOOP_SAMPLE_MS / 1000));
  }
}

function createCounter<L extends string>(
  register: prom.Registry,
  name: string,
  help: string,
  labels: readonly L[],
): CounterFamily<L> {
  // prom-client validates and hashes the labels of each increment, so a series adds them up until a scrape.
  const bound = new Map<string, { readonly values: prom.LabelValues<string>; pending: number }>();
  const collect = (): void => {
    for (const one of bound.values()) {
      if (one.pending > 0) inner.inc(one.values, one.pending);
      one.pending = 0;
    }
  };
  const inner = new prom.Counter<string>({ name, help, labelNames: [...labels], registers: [register], collect });
  return {
    inc: (values, by = 1) => inner.inc((values ?? {}) as prom.LabelValues<string>, by),
    series: (values) => {
      const key = JSON.stringify(values);
      const one = bound.get(key) ?? { values: values as prom.LabelValues<string>, pending: 0 };
      bound.set(key, one);
      return {
        inc: (by = 1) => {
          one.pending += by;
        },
      };
    },
  };
}

/** Creates an empty registry. */
export function createRegistry(options: RegistryOptions = {}): Registry {
  const register = new prom.Registry();
  if (options.processMetrics ?? true) addProcessMetrics(register);
  const registered = new Map<string, { shape: string; metric: unknown }>();

  function once<M>(kind: string, name: string, labels: readonly string[], create: () => M): M {
    const shape = `${kind}(${labels.join(",")})`;
    const existing = registered.get(name);
    if (existing !== undefined) {
      assert(existing.shape === shape, `metric ${name} is registered as ${existing.shape}, not ${shape}`);
      return existing.metric as M;
    }
    const metric = create();
    registered.set(name, { shape, metric });
    return metric;
  }

  const registry: Registry = {
    contentType: register.contentType,
    counter: (name, help, labels = []) =>
      once("counter", name, labels, () => createCounter(register, name, help, labels)),
    gauge<L extends string>(
      name: string,
      help: string,
      labels: readonly L[] = [],
      collect?: (gauge: Gauge<L>) => void | Promise<void>,
    ) {
      return once("gauge", name, labels, () => {
        const inner = new prom.Gauge<string>({
          name,
          help,
          labelNames: [...labels],
          registers: [register],
          ...(collect === undefined ? {} : { collect: () => collect(gauge) }),
        });
        const gauge: Gauge<L> = {
          set: (value, values) => inner.set((values ?? {}) as prom.LabelValues<string>, value),
          inc: (values, by = 1) => inner.inc((values ?? {}) as prom.LabelValues<string>, by),
          dec: (values, by = 1) => inner.dec((values ?? {}) as prom.LabelValues<string>, by),
          remove: (values) => inner.remove(values as prom.LabelValues<string>),
        };
        return gauge;
      });
    },
    histogram(name, help, labels = [], buckets = DURATION_BUCKETS) {
      return once("histogram", name, labels, () => {
        const inner = new prom.Histogram({
          name,
          help,
          labelNames: [...labels],
          buckets: [...buckets],
          registers: [register],
        });
        return {
          observe: (value, values) => inner.observe((values ?? {}) as prom.LabelValues<string>, value),
          series: (values) => inner.labels(values as prom.LabelValues<string>),
        };
      });
    },
    render: () => register.metrics(),
  };
  (globalThis as Record<symbol, unknown>)[THREAD_REGISTRY] = registry;
  return registry;
}
