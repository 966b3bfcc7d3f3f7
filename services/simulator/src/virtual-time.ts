import { type Clock, EventQueue, assert } from "@trireme/base";

interface Timer {
  readonly at: number;
  readonly sequence: number;
  callback: (() => void) | undefined;
}

/** Maximum number of steps at one point in virtual time. More indicate an infinite loop. */
const MAX_STEPS_PER_INSTANT = 1_000_000;

/** An event loop in virtual time. A step runs one timer and all promise jobs that result from it. */
export class VirtualTime implements Clock {
  steps = 0;
  private readonly timers = new EventQueue<Timer>();
  private readonly epochMs: number;
  private elapsedMs = 0;
  private sequence = 0;
  private failure: { readonly thrown: unknown } | undefined;

  constructor(epochMs: number) {
    this.epochMs = epochMs;
  }

  now(): number {
    return this.epochMs + this.elapsedMs;
  }

  monotonic(): number {
    return this.elapsedMs;
  }

  after(ms: number, callback: () => void): () => void {
    const timer: Timer = { at: this.elapsedMs + Math.max(0, Math.ceil(ms)), sequence: this.sequence++, callback };
    this.timers.push(timer);
    return () => {
      timer.callback = undefined;
    };
  }

  /** Makes {@link run} throw after the current step. */
  readonly fail = (thrown: unknown): void => {
    this.failure ??= { thrown };
  };

  /** Advances time until `work` has settled, and returns its result. */
  async run<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    work.then(() => (isDone = true), this.fail);
    // Outside of a promise job, the first nextTick would run before `work`, and fire a timer too early.
    await Promise.resolve();
    for (let firstOfInstant = this.steps; ; this.steps++) {
      // A nextTick scheduled from a promise job runs once the queue of promise jobs is empty.
      await new Promise((resolve) => process.nextTick(resolve));
      if (this.failure !== undefined) throw this.failure.thrown;
      if (isDone) return work;
      const { at, callback } = this.takeTimer();
      if (at > this.elapsedMs) firstOfInstant = this.steps;
      assert(this.steps - firstOfInstant < MAX_STEPS_PER_INSTANT, "virtual time must advance");
      this.elapsedMs = at;
      callback!();
    }
  }

  private takeTimer(): Timer {
    for (;;) {
      const timer = this.timers.peek();
      assert(timer !== undefined, "a simulation must wait only for virtual timers");
      this.timers.pop();
      if (timer.callback !== undefined) return timer;
    }
  }
}

/** The clock of a simulated process. All its input arrives through timers, so dropping them simulates a crash. */
export class VirtualProcess implements Clock {
  readonly name: string;
  isAlive = true;
  private readonly time: VirtualTime;
  /** The callbacks that became due during a pause. */
  private held: (() => void)[] | undefined;

  constructor(time: VirtualTime, name: string) {
    this.time = time;
    this.name = name;
  }

  now(): number {
    return this.time.now();
  }

  monotonic(): number {
    return this.time.monotonic();
  }

  after(ms: number, callback: () => void): () => void {
    let isCancelled = false;
    const fire = (): void => {
      if (this.held !== undefined) this.held.push(fire);
      else if (this.isAlive && !isCancelled) callback();
    };
    const cancel = this.time.after(ms, fire);
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  readonly defer = (callback: () => void): void => void this.after(0, callback);

  pause(ms: number): void {
    if (this.held !== undefined) return;
    const held: (() => void)[] = [];
    this.held = held;
    this.time.after(ms, () => {
      this.held = undefined;
      for (const fire of held) fire();
    });
  }
}
