import type { Clock } from "@trireme/base";
import type { IngressPlan } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import {
  type Counters,
  type Reading,
  type Values,
  type Variables,
  WORKER,
  countersOf,
  variablesOf,
} from "./counters.ts";
import type { Haproxy } from "./haproxy.ts";
import { LOGGED_AT, type LoggedRequest, parseRequests, unreadLines } from "./request-lines.ts";
import type { RequestLog } from "./request-log.ts";
import { type Load, type Totals, TrafficMeter } from "./traffic-meter.ts";

/** How long a sample waits for its reading. */
const PATIENCE_MS = 500;
/** Services per connection. Their commands must fit in haproxy's buffer. */
const BATCH = 60;

type Source = Pick<Haproxy, "oldWorkers" | "openRequests" | "requests" | "variables">;

interface WorkerReading extends Reading {
  /** The variables that show whether anything has changed. */
  readonly head: Values;
  /** The monotonic time of the counters. */
  readonly atMs: number;
  /** The failed and slow requests since the previous reading. */
  readonly logged: readonly LoggedRequest[];
  /** The position in its ring. */
  readonly lastLine: string;
  /** The wall time before which its lines have been stored by an earlier agent, or are too old. */
  readonly sinceMicros: number;
  /** Whether it has announced a line. Haproxy may have written that only after the ring was read. */
  readonly hasLogged: boolean;
}

/** Reads the requests for each Service from haproxy. */
export class TrafficReader {
  private readonly haproxy: Source;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly requests: RequestLog | undefined;
  private meter = new TrafficMeter();
  /** Undefined until the Ingresses are known. */
  private services: ReadonlyMap<string, Variables> | undefined;
  /** The Service of each backend. */
  private backends: ReadonlyMap<string, string | undefined> = new Map();
  /** The current worker is the first. */
  private last: readonly WorkerReading[] = [];
  /** The wall time of the last reading. An earlier agent has stored the requests before the start of this one. */
  private lastMicros: number;
  /** The process IDs of the workers that a reload has replaced. Undefined if they are unknown. */
  private oldWorkers: readonly number[] | undefined;
  private reading: Promise<void> | undefined;

  constructor(haproxy: Source, clock: Clock, log: Logger, requests?: RequestLog) {
    this.haproxy = haproxy;
    this.clock = clock;
    this.log = log;
    this.requests = requests;
    this.lastMicros = clock.now() * 1000;
  }

  /** The counts since the agent started, by `<namespace>/<service>`. */
  get totals(): ReadonlyMap<string, Totals> {
    return this.meter.totals;
  }

  follow(targets: IngressPlan["targets"]): void {
    this.requests?.follow(targets);
    const names = targets.flatMap(({ service }) => service ?? []);
    this.services = new Map(names.map((name) => [name, this.services?.get(name) ?? variablesOf(name)]));
    this.backends = new Map(targets.map(({ name, service }) => [name, service]));
    if (names.length === 0) this.meter = new TrafficMeter();
  }

  /** Returns the load up to now. If haproxy responds late, it returns the load up to the previous reading. */
  async sample(): Promise<Load> {
    if (this.services === undefined) return {};
    if (this.services.size === 0) return { traffic: {}, demand: {} };
    await new Promise<void>((resolve) => {
      const cancel = this.clock.after(PATIENCE_MS, resolve);
      void this.read().then(cancel).then(resolve);
    });
    return this.meter.load(this.clock.monotonic(), (service) => this.requests?.failingPaths(service) ?? []);
  }

  /** Reads the workers, or joins the reading in progress. Never rejects. */
  read(): Promise<void> {
    this.reading ??= this.readAll()
      .catch((err: unknown) => this.log.debug("failed to read request counters", { err }))
      .finally(() => (this.reading = undefined));
    return this.reading;
  }

  private async readAll(): Promise<void> {
    const startMicros = this.clock.now() * 1000;
    const current = await this.readWorker();
    if (current === undefined) return;
    if (current.worker !== this.last[0]?.worker || this.oldWorkers?.length !== 0)
      this.oldWorkers = await this.haproxy.oldWorkers().catch(() => undefined);
    // An old worker may exit at any time.
    const results = await Promise.all(
      (this.oldWorkers ?? []).map((pid) => this.readWorker(pid).catch(() => undefined)),
    );
    const old = results.flatMap((one) => (one === undefined || one.worker === current.worker ? [] : one));
    this.last = [current, ...old];
    this.lastMicros = startMicros;
    this.meter.add(current, old, current.atMs);
    this.requests?.add(this.last.flatMap(({ logged }) => logged));
  }

  /** Reads the current worker or an old one. Returns undefined if it has no counters, or has been replaced meanwhile. */
  private async readWorker(pid?: number): Promise<WorkerReading | undefined> {
    const groups = [...new Set([...(this.services?.values() ?? [])].map(({ usedAt }) => usedAt))];
    const head = await this.haproxy.variables([WORKER, LOGGED_AT, ...groups], pid);
    const [worker] = head.get(WORKER) ?? [];
    if (worker === undefined) return undefined;
    const known = this.last.find((one) => one.worker === worker);
    const hasChanged = (name: string): boolean => known?.head.get(name)?.[0] !== head.get(name)?.[0];
    const counters = await this.readCounters(worker, pid, (service, { usedAt }) =>
      hasChanged(usedAt) ? undefined : known?.counters.get(service),
    );
    if (counters === undefined) return undefined;
    const atMs = this.clock.monotonic();
    const isIdle = known?.open.size === 0 && !groups.some(hasChanged);
    const open = isIdle ? known.open : await this.readOpen(pid);
    const hasLogged = hasChanged(LOGGED_AT);
    const ring = hasLogged || known?.hasLogged ? await this.haproxy.requests(pid) : "";
    const { unread, lastLine } = unreadLines(ring, known?.lastLine ?? "");
    const sinceMicros = known?.sinceMicros ?? this.lastMicros;
    const logged = parseRequests(unread, sinceMicros);
    const waits = logged.filter((one) => one.isAbandoned).map((one) => [one.backend, one.waitMicros] as const);
    const abandoned = this.byService(waits);
    return { worker, counters, open, abandoned, head, atMs, logged, lastLine, sinceMicros, hasLogged };
  }

  /** Reads the counters that `cached` does not return. Returns undefined if another worker responds. */
  private async readCounters(
    worker: number,
    pid: number | undefined,
    cached: (service: string, names: Variables) => Counters | undefined,
  ): Promise<Map<string, Counters> | undefined> {
    const counters = new Map<string, Counters>();
    const changed: [string, Variables][] = [];
    for (const [service, names] of this.services ?? []) {
      const before = cached(service, names);
      if (before === undefined) changed.push([service, names]);
      else counters.set(service, before);
    }
    for (let start = 0; start < changed.length; start += BATCH) {
      const batch = changed.slice(start, start + BATCH);
      const wanted = batch.flatMap(([, one]) => [one.arrivals, one.requests, one.errors, one.micros, one.waits]);
      const values = await this.haproxy.variables([WORKER, ...wanted], pid);
      if (values.get(WORKER)?.[0] !== worker) return undefined;
      for (const [service, names] of batch) counters.set(service, countersOf(names, values));
    }
    return counters;
  }

  private async readOpen(pid: number | undefined): Promise<Map<string, number>> {
    const open = this.byService(await this.haproxy.openRequests(pid));
    return new Map([...open].map(([service, counts]) => [service, counts.reduce((sum, count) => sum + count)]));
  }

  /** Groups the figures of backends. A Service may have several backends. */
  private byService(figures: Iterable<readonly [backend: string, figure: number]>): Map<string, number[]> {
    const groups = Map.groupBy(figures, ([backend]) => this.backends.get(backend));
    const result = new Map<string, number[]>();
    for (const [service, own] of groups) {
      const values = own.map(([, figure]) => figure);
      if (service !== undefined) result.set(service, values);
    }
    return result;
  }
}
