import { LEASES, PODS, type Resource } from "@trireme/api";
import { type Prng, TriremeError, hasCode, sleepOn } from "@trireme/base";
import { eventSubject } from "@trireme/bus";
import type {
  Component,
  MemoryRequest,
  Network,
  ObjectChange,
  SimulatedCluster,
  VirtualProcess,
  VirtualTime,
} from "@trireme/simulator";
import { isDeletion } from "./invariants.ts";
import { type Counted, NO_FAULTS, type Profile } from "./profiles.ts";

export interface FaultsOptions {
  readonly time: VirtualTime;
  readonly prng: Prng;
  readonly count: (what: Counted) => void;
  readonly note: (line: string) => void;
  /** Whether a request may be invalid, because it carries a user's input. */
  readonly mayBeInvalid?: (request: MemoryRequest) => boolean;
}

/** A request of the scheduler or a controller that the apiserver is executing. */
export interface Writer {
  readonly process: string;
  readonly component: Component;
  /** The controller's ServiceAccount, or `scheduler`. */
  readonly actor: string;
}

/** Runs the scheduler and the controllers on a faulty network, and crashes and pauses them. */
export class Faults implements Network {
  profile: Profile = NO_FAULTS;
  writer: Writer | undefined;
  /** The time at which the last injected stall, pause or restart ends. */
  healedAt = 0;
  private readonly options: FaultsOptions;
  private readonly running = new Map<VirtualProcess, Component>();
  /** The end of each stall, by process and subject. */
  private readonly stalls = new Map<string, number>();
  private cluster: SimulatedCluster | undefined;
  private pausedUntil = 0;

  constructor(options: FaultsOptions) {
    this.options = options;
  }

  start(cluster: SimulatedCluster, candidates: number): void {
    this.cluster = cluster;
    for (const component of ["scheduler", "controllers"] as const) {
      for (let i = 1; i <= candidates; i++) this.running.set(cluster.start(component, `${component}${i}`), component);
    }
  }

  /** Randomly stalls the caches of a resource. Must be called before the change is published. */
  onChange(resource: Resource, change: ObjectChange): void {
    // Stall more often on changes by users: they are rare, and missing them is most likely to cause harm.
    const isByUser = this.writer === undefined && (resource !== PODS || isDeletion(change));
    for (const process of this.running.keys()) {
      if (this.happens("stall", "caches stalled", isByUser ? 3 : 1))
        this.stall(process, resource, isByUser || this.options.prng.int(0, 2) === 0);
    }
  }

  async request(from: VirtualProcess, request: MemoryRequest, execute: () => Promise<unknown>): Promise<unknown> {
    const { time, prng, count, note } = this.options;
    // A request that was sent arrives even if its sender has crashed since.
    await sleepOn(time, prng.int(1, 10));
    const { verb, resource, name = "" } = request;
    if (resource === LEASES) return execute();
    const isRead = verb === "get" || verb === "list";
    const lose = (what: string): TriremeError => {
      note(`fault: ${from.name} loses the ${what} ${verb} ${resource.resource} ${name}`);
      return new TriremeError(isRead ? "ServiceUnavailable" : "Unknown", "no response");
    };
    if (this.happens("request", "requests lost", verb === "list" ? 0.05 : 0.5)) throw lose("request");
    const losesResponse = !isRead && this.happens("request", "responses lost");
    // A broken connection also delays the event of the write.
    if (losesResponse) this.stall(from, resource, false);
    const { revision } = this.cluster!.api;
    const response = await this.attribute(from, request, execute);
    if (isRead || revision === this.cluster!.api.revision) return response;
    count("writes");
    this.interrupt(from);
    if (losesResponse) throw lose("response to");
    return response;
  }

  messageDelays(to: VirtualProcess, subject: string): readonly number[] {
    const { prng } = this.options;
    const ms = 1 + this.stallMs(to, subject);
    if (this.happens("event", "events lost", 1 / 3)) return [];
    if (this.happens("event", "events duplicated", 1 / 3)) return [ms, ms + prng.int(0, 2000)];
    return [ms + (this.happens("event", "events reordered", 1 / 3) ? prng.int(1, 500) : 0)];
  }

  watchDelay(to: VirtualProcess, subject: string): number {
    if (this.happens("event", "watches broken", 0.3)) throw new TriremeError("ServiceUnavailable", "watch closed");
    if (this.happens("event", "watches expired", 0.1)) throw new TriremeError("Expired", "too old resource version");
    return 1 + this.stallMs(to, subject);
  }

  /** Executes a request as {@link writer}. Fails the run if it is malformed or lacks a permission. */
  private async attribute(
    from: VirtualProcess,
    request: MemoryRequest,
    execute: () => Promise<unknown>,
  ): Promise<unknown> {
    const component = from.name.startsWith("scheduler") ? "scheduler" : "controllers";
    this.writer = { process: from.name, component, actor: request.as?.split(":").at(-1) ?? component };
    try {
      return await execute();
    } catch (thrown) {
      if (hasCode(thrown, "Fenced")) this.options.count("writes fenced");
      if (hasCode(thrown, "Invalid") && this.options.mayBeInvalid?.(request)) throw thrown;
      const isExpected = (["Fenced", "Conflict", "NotFound", "AlreadyExists"] as const).some((code) =>
        hasCode(thrown, code),
      );
      if (!isExpected && !String(thrown).includes("being terminated")) this.options.time.fail(thrown);
      throw thrown;
    } finally {
      this.writer = undefined;
    }
  }

  private stall(process: VirtualProcess, resource: Resource, isLong: boolean): void {
    const { prng, note } = this.options;
    const subject = eventSubject(resource);
    if (this.stallMs(process, subject) > 0) return;
    const ms = isLong ? prng.int(4000, 9000) : prng.int(50, 1000);
    this.stalls.set(`${process.name} ${subject}`, this.lasts(ms));
    note(`fault: ${process.name} receives no ${resource.resource} for ${ms} ms`);
  }

  /** May crash or pause a process, and returns whether it did. */
  interrupt(process: VirtualProcess, profile = this.profile): boolean {
    const { time, prng, note } = this.options;
    const component = this.running.get(process);
    if (component === undefined) return false;
    if (this.happens("crash", "crashes", 1, profile)) {
      note(`fault: ${process.name} crashes`);
      process.isAlive = false;
      this.running.delete(process);
      this.lasts(1000);
      time.after(prng.int(20, 250), () => this.running.set(this.cluster!.start(component, process.name), component));
    } else if (time.monotonic() > this.pausedUntil && this.happens("pause", "pauses", 1, profile)) {
      note(`fault: ${process.name} is paused`);
      const ms = prng.int(8000, 10_000);
      this.pausedUntil = this.lasts(ms);
      process.pause(ms);
    } else return false;
    return true;
  }

  private happens(fault: keyof Profile, what: Counted, factor = 1, profile = this.profile): boolean {
    const happens = this.options.prng.next() < profile[fault] * factor;
    if (happens) this.options.count(what);
    return happens;
  }

  /** Returns the end of a fault that begins now. */
  private lasts(ms: number): number {
    const end = this.options.time.monotonic() + ms;
    this.healedAt = Math.max(this.healedAt, end);
    return end;
  }

  private stallMs({ name }: VirtualProcess, subject: string): number {
    return Math.max(0, (this.stalls.get(`${name} ${subject}`) ?? 0) - this.options.time.monotonic());
  }
}
