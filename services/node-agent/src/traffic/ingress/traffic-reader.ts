import { type Clock } from "@trireme/base";
import type { Traffic } from "@trireme/bus";
import type { IngressPlan } from "@trireme/extensions";
import type { Logger } from "@trireme/telemetry";
import { type Counts, type Reading, parseReading, readCommands } from "./counters.ts";
import type { Haproxy } from "./haproxy.ts";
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
  private meter = new TrafficMeter();
  /** Undefined until the Ingresses are known. */
  private services: readonly string[] | undefined;
  private last: Reading | undefined;
  private readAtMs = Number.NEGATIVE_INFINITY;
  private reading: Promise<void> | undefined;

  constructor(haproxy: Pick<Haproxy, "variables">, clock: Clock, log: Logger) {
    this.haproxy = haproxy;
    this.clock = clock;
    this.log = log;
  }

  /** The counts since the agent started, by `<namespace>/<service>`. */
  get totals(): ReadonlyMap<string, Counts> {
    return this.meter.totals;
  }

  follow(targets: IngressPlan["targets"]): void {
    const services = [...new Set(targets.flatMap(({ service }) => service ?? []))];
    if (services.join() !== this.services?.join()) this.last = undefined;
    if (services.length === 0) this.meter = new TrafficMeter();
    this.services = services;
  }

  /** Returns the traffic up to the last reading, or undefined if it is unknown, and starts the next reading. */
  sample(): Record<string, Traffic> | undefined {
    if (this.services === undefined) return undefined;
    if (this.services.length === 0) return {};
    const now = this.clock.monotonic();
    if (!this.meter.isIdle || now - this.readAtMs >= IDLE_GAP_MS) void this.read();
    return this.meter.window(now);
  }

  /** Reads the counters, or joins the reading in progress. Never rejects. */
  read(): Promise<void> {
    this.readAtMs = this.clock.monotonic();
    this.reading ??= this.readAll(this.services ?? [])
      .then((reading) => {
        this.last = reading;
        if (reading !== undefined) this.meter.add(reading, this.clock.monotonic());
      })
      .catch((err: unknown) => this.log.debug("failed to read request counters", { err }))
      .finally(() => (this.reading = undefined));
    return this.reading;
  }

  /** Returns undefined if the worker has no counters, or has been replaced meanwhile. */
  private async readAll(services: readonly string[]): Promise<Reading | undefined> {
    const read = async (some: readonly string[]): Promise<Reading | undefined> =>
      parseReading(await this.haproxy.variables(readCommands(some)), some);
    const head = await read([]);
    if (head === undefined) return undefined;
    if (head.worker === this.last?.worker && head.respondedAt === this.last.respondedAt) return this.last;
    const counts = new Map<string, Counts>();
    for (let start = 0; start < services.length; start += BATCH) {
      const part = await read(services.slice(start, start + BATCH));
      if (part?.worker !== head.worker) return undefined;
      for (const [service, own] of part.counts) counts.set(service, own);
    }
    return { ...head, counts };
  }
}
