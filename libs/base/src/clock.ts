import { TriremeError, errorFrom } from "./error.ts";
import { untilAborted } from "./until-aborted.ts";

/** Source of time. Code that does I/O takes a Clock; pure code takes `now` as a number. */
export interface Clock {
  /** Wall-clock milliseconds since the epoch, for timestamps. Not for durations: it may jump. */
  now(): number;
  /** Monotonic milliseconds from an arbitrary origin, for deadlines and durations. */
  monotonic(): number;
  /** Runs `callback` once after `ms`; returns a function that cancels it. */
  after(ms: number, callback: () => void): () => void;
  /** Replaces `setImmediate` if this clock also simulates the event loop. */
  readonly defer?: (callback: () => void) => void;
  /** See {@link cpuTime}. */
  readonly cpuTime?: () => number;
}

/**
 * Returns the CPU time of this thread in milliseconds, or monotonic time if the clock does not measure it. Use it for the
 * cost of work: on a busy machine, elapsed time is mostly that of other processes.
 */
export function cpuTime(clock: Clock): number {
  return clock.cpuTime?.() ?? clock.monotonic();
}

/** Maximum timer delay (24.8 days). Node fires timers with a longer delay immediately. */
export const MAX_TIMEOUT_MS = 2 ** 31 - 1;

/** Makes all threads and processes of a machine count from the same origin. A browser has no `process`. */
const ORIGIN_MS = typeof process === "undefined" ? 0 : Number(process.hrtime.bigint()) / 1e6 - performance.now();

/** Reading the CPU time is a system call, and a write of an object would make a dozen. */
const CPU_RESOLUTION_MS = 1;
let cpuReading = { at: -Infinity, ms: 0 };

/** The system clock. Its timers do not keep the process alive. */
export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => ORIGIN_MS + performance.now(),
  cpuTime() {
    const now = performance.now();
    if (now - cpuReading.at >= CPU_RESOLUTION_MS) {
      const { user, system } = process.threadCpuUsage();
      cpuReading = { at: now, ms: (user + system) / 1000 };
    }
    return cpuReading.ms;
  },
  after(ms, callback) {
    let timer: NodeJS.Timeout;
    const wait = (left: number): void => {
      timer = setTimeout(
        () => (left > MAX_TIMEOUT_MS ? wait(left - MAX_TIMEOUT_MS) : callback()),
        Math.min(left, MAX_TIMEOUT_MS),
      );
      timer.unref();
    };
    wait(ms);
    return () => clearTimeout(timer);
  },
};

/**
 * Returns the milliseconds until the next multiple of `periodMs` on the monotonic clock. Periodic tasks that use this
 * delay run together, in all processes of a machine. So it wakes up once per period, their messages share packets, and
 * their writes share a sync. Different machines stay out of phase.
 */
export function untilNextPeriod(clock: Pick<Clock, "monotonic">, periodMs: number): number {
  const leftMs = Math.ceil(periodMs - (clock.monotonic() % periodMs));
  // A timer can fire slightly early. Its task must not run twice in that period.
  return leftMs < periodMs / 10 ? leftMs + periodMs : leftMs;
}

/** Whether two monotonic times lie in the same period of {@link untilNextPeriod}, whose timers can fire early. */
export function isSamePeriod(a: number, b: number, periodMs: number): boolean {
  const earlyMs = 100;
  return Math.floor((a + earlyMs) / periodMs) === Math.floor((b + earlyMs) / periodMs);
}

/** The period of renewals, bookmarks and pings that serve a failover, while there is no other server to fail over to. */
export const STANDALONE_PERIOD_MS = 20_000;

/**
 * Resolves after `ms` (capped at {@link MAX_TIMEOUT_MS}), or rejects with the signal's reason once it aborts. The timer
 * keeps the process alive.
 */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason as Error);
      return;
    }
    const onAbort = (): void => {
      clearTimeout(timer);
      reject(signal?.reason as Error);
    };
    const timer = setTimeout(
      () => {
        signal?.removeEventListener("abort", onAbort);
        resolve();
      },
      Math.min(ms, MAX_TIMEOUT_MS),
    );
    signal?.addEventListener("abort", onAbort, { once: true });
  });
}

export function sleepOn(clock: Clock, ms: number): Promise<void> {
  return new Promise((resolve) => clock.after(ms, resolve));
}

/** Settles like `promise`, or resolves to undefined after `ms`. */
export function within<T>(clock: Clock, ms: number, promise: Promise<T>): Promise<T | undefined> {
  const timeout = Promise.withResolvers<undefined>();
  return Promise.race([promise, timeout.promise]).finally(clock.after(ms, () => timeout.resolve(undefined)));
}

/** Waits for `delayMs()` and runs `task`, again and again until `signal` aborts. The task must handle its errors. */
export function repeat(clock: Clock, signal: AbortSignal, delayMs: () => number, task: () => Promise<unknown>): void {
  if (signal.aborted) return;
  const cancel = clock.after(delayMs(), () => {
    signal.removeEventListener("abort", cancel);
    void task().then(() => repeat(clock, signal, delayMs, task));
  });
  signal.addEventListener("abort", cancel);
}

/** More than the event-loop iterations that a TLS connection needs. */
const ITERATIONS = 10;

/**
 * Like `Clock.after`, for the timeout of an exchange with several round trips. Each round trip needs an iteration of the
 * event loop, so the timeout lasts at least ten of them. Otherwise an overloaded process could never connect.
 */
export function afterIterations(clock: Clock, ms: number, onTimeout: () => void): () => void {
  let cancel: () => void;
  const wait = (left: number): void => {
    cancel = clock.after(ms / ITERATIONS, () => (left > 1 ? wait(left - 1) : onTimeout()));
  };
  wait(ITERATIONS);
  return () => cancel();
}

export interface PollOptions {
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** If the timeout passes, a Timeout with this message and fix is thrown. */
  readonly message?: string | (() => string);
  readonly fix?: string;
  /** Selects the errors of the check that mean "not yet". Such an error is thrown only after the timeout. */
  readonly retryIf?: (error: TriremeError) => boolean;
  /** An abort ends the wait between two checks, and its reason is thrown. */
  readonly signal?: AbortSignal;
  /** Defaults to the system's time, with timers that keep the process alive. */
  readonly clock?: Clock;
}

type Check<T> = () => T | false | undefined | Promise<T | false | undefined>;

/**
 * Repeats `check` until it returns neither false nor undefined, and returns that result. The first check runs at once.
 * Without a `message`, returns undefined if a check fails after the timeout.
 */
export function pollUntil<T>(
  check: Check<T>,
  options: PollOptions & Required<Pick<PollOptions, "message">>,
): Promise<T>;
export function pollUntil<T>(check: Check<T>, options: PollOptions): Promise<T | undefined>;
export async function pollUntil<T>(check: Check<T>, options: PollOptions): Promise<T | undefined> {
  const { intervalMs, timeoutMs, message, fix, retryIf, signal, clock } = options;
  const now = (): number => clock?.monotonic() ?? performance.now();
  const deadline = now() + timeoutMs;
  for (;;) {
    try {
      const result = await check();
      if (result !== false && result !== undefined) return result;
      if (now() >= deadline) break;
    } catch (thrown) {
      if (!retryIf?.(errorFrom(thrown)) || now() >= deadline) throw thrown;
    }
    await (clock ? untilAborted(sleepOn(clock, intervalMs), signal) : sleep(intervalMs, signal));
  }
  if (message === undefined) return undefined;
  throw new TriremeError("Timeout", typeof message === "string" ? message : message(), { fix });
}

/** Repeats an idempotent request while `retryIf` selects its error. Throws the last error after the timeout. */
export async function retryUntil<T>(request: () => Promise<T>, options: Omit<PollOptions, "message">): Promise<T> {
  return (await pollUntil(async () => ({ value: await request() }), options))!.value;
}
