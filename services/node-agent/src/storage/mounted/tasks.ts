import { BoundedMap, type Clock, TriremeError, backoffDelay } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";

const BACKOFF = { baseMs: 500, maxMs: 10_000 };
/** Several tasks for each volume of a full node. An evicted entry only makes its task run early. */
const MAX_TASKS = 4096;

/** Runs periodic work, so that a task that hangs or fails delays no other. */
export class Tasks {
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly running = new Set<string>();
  private readonly delays = new BoundedMap<string, { readonly until: number; readonly failures: number }>(MAX_TASKS);

  constructor(clock: Clock, log: Logger) {
    this.clock = clock;
    this.log = log;
  }

  /** Runs a task unless it is running, is in backoff, or succeeded less than `intervalMs` ago. Never rejects. */
  async run(task: string, work: () => Promise<unknown>, intervalMs = 0): Promise<void> {
    const { until = -Infinity, failures = 0 } = this.delays.get(task) ?? {};
    if (this.running.has(task) || this.clock.monotonic() < until) return;
    this.running.add(task);
    try {
      await work();
      this.delays.set(task, { until: this.clock.monotonic() + intervalMs, failures: 0 });
    } catch (err) {
      if (failures % 30 === 0) this.log.warn("volume task failed", { task, err });
      this.delays.set(task, {
        until: this.clock.monotonic() + backoffDelay(BACKOFF, failures),
        failures: failures + 1,
      });
    } finally {
      this.running.delete(task);
    }
  }
}

/** Operations that may outlast the timeout of their caller. A retry joins the operation instead of starting another. */
export class Operations<T> {
  private readonly clock: Clock;
  private readonly running = new Map<string, Set<PromiseWithResolvers<T>>>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  keys(): string[] {
    return [...this.running.keys()];
  }

  /** Throws Timeout, which names `subject`, if the operation does not end within `waitMs`. */
  run(key: string, subject: string, waitMs: number, start: () => Promise<T>): Promise<T> {
    const caller = Promise.withResolvers<T>();
    const callers = (this.running.get(key) ?? new Set()).add(caller);
    if (!this.running.has(key)) {
      this.running.set(key, callers);
      start()
        .finally(() => this.running.delete(key))
        .then(
          (result) => callers.forEach(({ resolve }) => resolve(result)),
          (error: unknown) => callers.forEach(({ reject }) => reject(error)),
        );
    }
    const cancel = this.clock.after(waitMs, () => {
      callers.delete(caller);
      caller.reject(new TriremeError("Timeout", `timed out waiting for ${subject}`));
    });
    return caller.promise.finally(cancel);
  }
}
