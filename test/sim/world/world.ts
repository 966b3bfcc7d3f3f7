import { EventQueue, type Prng, createPrng } from "@trireme/base";
import { crc32 } from "node:zlib";
import type { SimEvent } from "./event.ts";
import type { Host } from "./host.ts";
import type { SimNetwork } from "./network.ts";

/** Drains the microtask and nextTick queues, so that each step completes synchronously. */
const drainJobs = (process as unknown as { _tickCallback: () => void })._tickCallback;

/** Independent PRNG streams derived from the seed, so that adding a kind of fault does not perturb other streams. */
export interface RandomStreams {
  readonly net: Prng;
  readonly disk: Prng;
  readonly faults: Prng;
  readonly workload: Prng;
  readonly process: Prng;
  readonly scenario: Prng;
}

/** Virtual time, machines and network. Exactly one instance is the current {@link world}. */
export class World {
  now = 0;
  readonly random: RandomStreams;
  readonly hosts = new Map<string, Host>();
  network!: SimNetwork;
  /** The machine whose code is running; undefined for clients and faults. */
  current: Host | undefined;
  currentIncarnation = 0;
  violation: Error | undefined;
  /** Hash of all events. Two runs of a seed must produce the same hash. */
  traceHash = 0;
  steps = 0;
  /** Called after each step of a machine. */
  afterStep: (host: Host) => void = () => undefined;
  private readonly queue = new EventQueue<SimEvent>();
  private sequence = 0;
  private readonly scratch = Buffer.alloc(24);

  constructor(seed: number) {
    const stream = (number: number): Prng => createPrng(Math.imul(seed, 0x9e3779b1) + number * 0x85ebca6b);
    this.random = {
      net: stream(1),
      disk: stream(2),
      faults: stream(3),
      workload: stream(4),
      process: stream(5),
      scenario: stream(6),
    };
  }

  /** Schedules a callback in the running process. With `kernel` it also runs while the process is paused. */
  after(ms: number, act: () => void, kernel = false): SimEvent {
    return this.push(this.now + ms, this.current, this.currentIncarnation, act, kernel);
  }

  /** Schedules a callback that is not tied to any machine. */
  schedule(ms: number, act: () => void): SimEvent {
    return this.push(this.now + ms, undefined, 0, act, false);
  }

  /** Schedules a callback on a machine; dropped when the process has exited by then. */
  scheduleOn(host: Host | undefined, incarnation: number, ms: number, act: () => void): SimEvent {
    return this.push(this.now + ms, host, incarnation, act, false);
  }

  private push(at: number, host: Host | undefined, incarnation: number, act: () => void, kernel: boolean): SimEvent {
    const event: SimEvent = { at, sequence: ++this.sequence, host, incarnation, act, kernel, live: true };
    this.queue.push(event);
    return event;
  }

  /** Converts a duration on the running process's clock to virtual time. */
  toVirtual(ms: number): number {
    return this.current === undefined ? ms : ms / this.current.rate;
  }

  /** Runs `act`, and any microtasks that it queues, in the context of the process on `host`. */
  runAs(host: Host | undefined, act: () => void): void {
    const outer = this.current;
    const outerLife = this.currentIncarnation;
    this.current = host;
    this.currentIncarnation = host?.incarnation ?? 0;
    try {
      act();
      drainJobs();
      if (host !== undefined) this.afterStep(host);
    } catch (error) {
      this.fail(error);
    } finally {
      this.current = outer;
      this.currentIncarnation = outerLife;
    }
  }

  /** Records the first violation; later ones may be consequences. */
  fail(error: unknown): void {
    const text = error instanceof Error ? error : new Error(String(error));
    if (this.violation !== undefined) return;
    const where = this.current === undefined ? "" : ` [${this.current.name}]`;
    if (text.name !== "Violation") text.message = `assertion or crash${where}: ${text.message}`;
    this.violation = text;
  }

  /** Runs events until virtual time `until` or the first violation. */
  runUntil(until: number): void {
    for (;;) {
      const event = this.queue.peek();
      if (event === undefined || event.at > until || this.violation !== undefined) break;
      this.queue.pop();
      this.now = Math.max(this.now, event.at);
      if (!event.live) continue;
      const { host } = event;
      if (host !== undefined) {
        if (host.incarnation !== event.incarnation) continue;
        if (host.pausedUntil > this.now && !event.kernel) {
          event.at = host.pausedUntil;
          this.queue.push(event);
          continue;
        }
      }
      event.live = false;
      this.steps += 1;
      this.runAs(host, event.act);
      if (host?.pendingFault !== undefined) this.countDown(host, host.pendingFault);
    }
    if (this.violation === undefined) this.now = until;
  }

  private countDown(host: Host, fault: NonNullable<Host["pendingFault"]>): void {
    if (--fault.steps > 0) return;
    host.pendingFault = undefined;
    this.runAs(undefined, fault.act);
  }

  /** Adds an event to the trace hash. */
  trace(kind: number, detail: number): void {
    this.scratch.writeDoubleLE(this.now, 0);
    this.scratch.writeUInt32LE(kind >>> 0, 8);
    this.scratch.writeUInt32LE(detail >>> 0, 12);
    this.traceHash = crc32(this.scratch.subarray(0, 16), this.traceHash);
  }

  addHost(host: Host): void {
    this.hosts.set(host.name, host);
  }

  /** Starts a new incarnation of the machine's process. */
  startProcess(host: Host): void {
    host.incarnation += 1;
    host.up = true;
    host.pausedUntil = 0;
  }

  /** Kills the machine's process. With `powerLoss` unsynced data may be lost. */
  stopProcess(host: Host, powerLoss: boolean): void {
    host.incarnation += 1;
    host.up = false;
    host.pausedUntil = 0;
    this.network.hostDown(host);
    if (powerLoss) host.disk.crash(this.random.disk);
  }
}

/** The current simulation. Global so that the simulated Node.js modules can access it. */
export let world: World;

export function setWorld(next: World): void {
  world = next;
}
