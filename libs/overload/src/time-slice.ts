import { type Clock, cpuTime } from "@trireme/base";
import type { Flow } from "./flow.ts";

/** Maximum CPU time that one request uses before yielding. Typical requests take far less. */
const SLICE_MS = 20;

/** Cap on the base pause after a slice, which otherwise equals the slice's duration. */
const MAX_REST_MS = 200;

/** The part of the base pause that is always taken, for new connections and requests to arrive. */
const MIN_REST_SHARE = 1 / 4;

/** The interval at which a pause checks whether other requests are still in flight. */
const CHECK_MS = 2;

/**
 * Pause multiplier for a user with several large requests in flight. It cuts the user's share of the event loop from a
 * half to a tenth for tenants, and to a fifth for everyone else.
 */
const concurrentRestFactor = ({ level }: Flow): number => (level === "others" ? 9 : 4);

/** Paused computations, keyed by flow. Process-wide, because they all share one event loop. */
const queues = new Map<string, (() => void)[]>();

/** The number of short requests in flight, by flow. */
const inFlight = new Map<string, number>();

/** Lets a request take precedence over the slices of other users, until the returned function is called once. */
export function trackRequest({ key }: Flow): () => void {
  inFlight.set(key, (inFlight.get(key) ?? 0) + 1);
  return () => {
    const rest = inFlight.get(key)! - 1;
    if (rest === 0) inFlight.delete(key);
    else inFlight.set(key, rest);
  };
}

/**
 * CPU time at the end of the latest step of any request. Concurrent requests interleave at each `await`, so the time
 * since a request's own previous step would include the steps of the others.
 */
let stepEndedAt = 0;

/**
 * Splits work on a large object into time slices. The slices of all requests of a user run one at a time, with a pause
 * after each, so that concurrent requests do not increase the user's share of the event loop. A pause ends early once
 * no other user has a request in flight.
 */
export class TimeSlice {
  private readonly clock: Clock;
  private readonly flow: Flow;
  private usedMs = 0;

  constructor(clock: Clock, flow: Flow) {
    this.clock = clock;
    this.flow = flow;
    this.restart();
  }

  /** Restarts the slice timer. Call it after awaiting I/O, so that the wait is not counted. */
  restart(): void {
    this.usedMs = 0;
    stepEndedAt = cpuTime(this.clock);
  }

  /** Yields if the slice is used up, and otherwise returns undefined. Call it between the steps of a computation. */
  pause(): Promise<void> | undefined {
    const stepStartedAt = stepEndedAt;
    stepEndedAt = cpuTime(this.clock);
    this.usedMs += stepEndedAt - stepStartedAt;
    return this.usedMs < SLICE_MS ? undefined : this.next(this.usedMs);
  }

  /** Waits for the user's next slice. `usedMs` is the length of the current one. */
  async next(usedMs = 0): Promise<void> {
    const { key } = this.flow;
    if (!queues.has(key)) {
      queues.set(key, []);
      this.resumeAfter(key, usedMs);
    }
    await new Promise<void>((resolve) => queues.get(key)!.push(resolve));
    this.restart();
  }

  private resumeAfter(key: string, usedMs: number): void {
    const { clock } = this;
    const queue = queues.get(key)!;
    const baseMs = Math.min(usedMs, MAX_REST_MS);
    const restUntil = clock.monotonic() + baseMs * (queue.length > 1 ? concurrentRestFactor(this.flow) : 1);
    const check = (): void => {
      const hasOthers = inFlight.size > Number(inFlight.has(key));
      if (hasOthers && clock.monotonic() < restUntil) return void clock.after(CHECK_MS, check);
      const resume = queue.shift();
      if (resume === undefined) return void queues.delete(key);
      const started = clock.monotonic();
      resume();
      // A nextTick scheduled from a microtask runs once the microtask queue has drained, i.e. after the slice.
      queueMicrotask(() => process.nextTick(() => this.resumeAfter(key, clock.monotonic() - started)));
    };
    clock.after(baseMs * MIN_REST_SHARE, check);
  }
}
