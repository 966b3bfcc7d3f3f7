import { getHeapStatistics } from "node:v8";
import { Worker } from "node:worker_threads";
import { type Clock, TriremeError, assert, backoffDelay } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";

/** Delay before a crashed worker restarts, doubled for each consecutive crash. */
const RESTART_BACKOFF = { baseMs: 250, maxMs: 10_000 };

/** The restart backoff resets once a worker has run this long. */
const HEALTHY_AFTER_MS = 30_000;

/** How long a worker may take to release its Leases and exit, before it is terminated. */
const STOP_TIMEOUT_MS = 4000;

/** With a limit of 2 GiB or more, V8 lets a heap grow fourfold between collections instead of twofold. */
const HEAP_LIMIT_MIB = 2000;

/** How long a worker may take to render its metrics. */
const METRICS_TIMEOUT_MS = 2000;

/**
 * Runs in the worker before its program. Converts the parent's stop message into SIGTERM, since threads receive no
 * signals, and renders the program's registry and pages (see libs/telemetry) on request.
 */
const PRELUDE = `
const { parentPort, workerData } = require("node:worker_threads");
parentPort.on("message", async (message) => {
  if (message.type === "stop") process.emit("SIGTERM", "SIGTERM", 15);
  else {
    const { page } = message;
    const render = page === undefined
      ? () => globalThis[Symbol.for("trireme.registry")]?.render()
      : globalThis[Symbol.for("trireme.pages")]?.get(page);
    try {
      const text = await render?.();
      parentPort.postMessage({ page, text });
    } catch (error) {
      parentPort.postMessage({ page, problem: String(error) });
    }
  }
});
parentPort.unref();
import(workerData.program).catch((error) => { setImmediate(() => { throw error; }); });
`;

export interface WorkerSpec {
  readonly name: string;
  /** URL of the program: a bundle or a source file. */
  readonly program: string;
  readonly argv: readonly string[];
}

/** Runs a program in a worker thread and restarts it when it exits. */
export class SupervisedWorker {
  private readonly spec: WorkerSpec;
  private readonly clock: Clock;
  private readonly log: Logger;
  private worker: Worker | undefined;
  private failures = 0;
  private stopping = false;
  private cancelStart: (() => void) | undefined;
  private ended: (() => void) | undefined;

  constructor(spec: WorkerSpec, clock: Clock, log: Logger) {
    this.spec = spec;
    this.clock = clock;
    this.log = log.child({ worker: spec.name });
  }

  /** Whether the program is running. */
  get running(): boolean {
    return this.worker !== undefined;
  }

  /** Starts the worker after a delay, unless it is stopped before. */
  startAfter(delayMs: number): void {
    if (!this.stopping) this.cancelStart = this.clock.after(delayMs, () => this.start());
  }

  start(): void {
    assert(this.worker === undefined, `worker ${this.spec.name} is already running`);
    const { program, argv } = this.spec;
    const startedAt = this.clock.monotonic();
    const worker = new Worker(PRELUDE, {
      eval: true,
      argv: [...argv],
      workerData: { program },
      resourceLimits: {
        maxOldGenerationSizeMb: Math.min(HEAP_LIMIT_MIB, getHeapStatistics().heap_size_limit / 2 ** 20),
      },
    });
    this.worker = worker;
    this.log.info("worker started");
    worker.on("error", (error) => this.log.error("worker failed", { err: error }));
    worker.on("exit", (code) => {
      this.worker = undefined;
      this.ended?.();
      if (this.stopping) return;
      if (this.clock.monotonic() - startedAt > HEALTHY_AFTER_MS) this.failures = 0;
      const delayMs = backoffDelay(RESTART_BACKOFF, this.failures);
      this.failures += 1;
      this.log.warn("worker exited, restarting", { code, delayMs, failures: this.failures });
      this.startAfter(delayMs);
    });
  }

  /**
   * Returns the worker's default metrics, or the named metrics page. Throws `ServiceUnavailable` if the worker is not
   * running or does not respond, so that Prometheus marks the target as down.
   */
  async metrics(page?: string): Promise<string> {
    const { worker } = this;
    const { name } = this.spec;
    if (worker === undefined) throw new TriremeError("ServiceUnavailable", `${name} is not running`);
    return new Promise((resolve, reject) => {
      // Concurrent requests for the same page may share a response, which is harmless.
      const onResponse = (response: {
        readonly page?: string;
        readonly text?: string;
        readonly problem?: string;
      }): void => {
        if (response.page !== page) return;
        finish();
        if (response.text !== undefined) resolve(response.text);
        else fail(response.problem ?? "metrics are not registered yet");
      };
      const onExit = (): void => {
        finish();
        fail("worker exited");
      };
      const finish = (): void => {
        cancel();
        worker.off("message", onResponse);
        worker.off("exit", onExit);
      };
      const fail = (reason: string): void => {
        reject(new TriremeError("ServiceUnavailable", `failed to read metrics of ${name}: ${reason}`));
      };
      const cancel = this.clock.after(METRICS_TIMEOUT_MS, () => {
        finish();
        fail(`no response in ${METRICS_TIMEOUT_MS / 1000} s`);
      });
      worker.on("message", onResponse);
      worker.on("exit", onExit);
      worker.postMessage({ type: "metrics", page });
    });
  }

  /** Stops the worker gracefully, and terminates it if it does not exit in time. */
  async stop(): Promise<void> {
    this.stopping = true;
    this.cancelStart?.();
    const { worker } = this;
    if (worker === undefined) return;
    const ended = new Promise<void>((resolve) => {
      this.ended = resolve;
    });
    worker.postMessage({ type: "stop" });
    const cancel = this.clock.after(STOP_TIMEOUT_MS, () => {
      this.log.warn("worker did not exit in time, terminating it");
      void worker.terminate();
    });
    await ended;
    cancel();
  }
}
