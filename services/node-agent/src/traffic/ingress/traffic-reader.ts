import { type Clock } from "@trireme/base";
import type { Traffic } from "@trireme/bus";
import type { IngressPlan } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { type Counts, type Reading, type Variables, WORKER, variablesOf } from "./counters.ts";
import type { Haproxy } from "./haproxy.ts";
import type { RequestLog } from "./request-log.ts";
import { TrafficMeter } from "./traffic-meter.ts";

/** Minimum interval between readings while there are no requests. */
const IDLE_GAP_MS = 5000;
/** Services per connection. Their commands must fit in haproxy's buffer. */
const BATCH = 100;

/** Reads the requests for each Service from haproxy. */
export class TrafficReader {
  private readonly haproxy: Pick<Haproxy, "variables">;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly requests: RequestLog | undefined;
  private meter = new TrafficMeter();
  /** Undefined until the Ingresses are known. */
  private services: ReadonlyMap<string, Variables> | undefined;
  private last: (Reading & { readonly head: ReadonlyMap<string, number> }) | undefined;
  private readAtMs = Number.NEGATIVE_INFINITY;
  private reading: Promise<void> | undefined;

  constructor(haproxy: Pick<Haproxy, "variables">, clock: Clock, log: Logger, requests?: RequestLog) {
    this.haproxy = haproxy;
    this.clock = clock;
    this.log = log;
    this.requests = requests;
  }

  /** The counts since the agent started, by `<namespace>/<service>`. */
  get totals(): ReadonlyMap<string, Counts> {
    return this.meter.totals;
  }

  follow(targets: IngressPlan["targets"]): void {
    this.requests?.follow(targets);
    const names = targets.flatMap(({ service }) => service ?? []);
    this.services = new Map(names.map((name) => [name, this.services?.get(name) ?? variablesOf(name)]));
    if (names.length === 0) this.meter = new TrafficMeter();
  }

  /** Returns the traffic up to the last reading, or undefined if it is unknown, and starts the next reading. */
  sample(): Record<string, Traffic> | undefined {
    if (this.services === undefined) return undefined;
    if (this.services.size === 0) return {};
    const now = this.clock.monotonic();
    if (!this.meter.isIdle || now - this.readAtMs >= IDLE_GAP_MS) void this.read();
    return this.meter.window(now, (service) => this.requests?.failingPaths(service));
  }

  /** Reads the counters, or joins the reading in progress. Never rejects. */
  read(): Promise<void> {
    this.readAtMs = this.clock.monotonic();
    this.reading ??= this.readAll(this.services ?? new Map())
      .then((reading) => reading && this.add(reading))
      .catch((err: unknown) => this.log.debug("failed to read request counters", { err }))
      .finally(() => (this.reading = undefined));
    return this.reading;
  }

  private add(reading: Reading): void {
    this.meter.add(reading, this.clock.monotonic());
    // A stalled disk must not delay the counters.
    if (this.meter.mayHaveLogged) void this.requests?.read();
  }

  /** Returns undefined if the worker has no counters, or has been replaced meanwhile. */
  private async readAll(services: ReadonlyMap<string, Variables>): Promise<Reading | undefined> {
    const all = [...services.values()];
    const head = await this.haproxy.variables([WORKER, ...new Set(all.map(({ respondedAt }) => respondedAt))]);
    const worker = head.get(WORKER);
    if (worker === undefined) return undefined;
    const known = this.last?.worker === worker ? this.last : undefined;
    const counts = new Map<string, Counts>();
    const changed: [string, Variables][] = [];
    for (const [service, names] of services) {
      const before = known?.counts.get(service);
      if (before && known?.head.get(names.respondedAt) === head.get(names.respondedAt)) counts.set(service, before);
      else changed.push([service, names]);
    }
    for (let start = 0; start < changed.length; start += BATCH) {
      const batch = changed.slice(start, start + BATCH);
      const values = await this.haproxy.variables([
        WORKER,
        ...batch.flatMap(([, one]) => [one.requests, one.errors, one.micros]),
      ]);
      if (values.get(WORKER) !== worker) return undefined;
      const of = (name: string): number => values.get(name) ?? 0;
      for (const [service, { errors, micros, requests }] of batch)
        counts.set(service, { requests: of(requests), errors: of(errors), micros: of(micros) });
    }
    this.last = { worker, counts, head };
    return this.last;
  }
}
