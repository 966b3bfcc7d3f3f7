import { type Transferable, Worker } from "node:worker_threads";
import { TriremeError, hasCode } from "@trireme/base";
import { Shares } from "@trireme/overload";
import { type User, flowOf } from "../request/user.ts";

/** Parsing 1 MB of YAML takes one to two seconds, or ten times as long on a busy machine. */
const TIMEOUT_MS = 30_000;
/** The syntax tree of the largest request takes about 200 MB. */
const MAX_HEAP_MB = 512;
/** A thread uses at least 20 MB, and is rarely needed. */
const IDLE_MS = 10_000;

export interface JobThreadOptions {
  /** A module that responds to each message with one message. */
  readonly program: URL;
  readonly maxWaitingPerUser: number;
  /** Returns the message of the error for a job that exceeds a limit. */
  readonly exceeded: (limit: "time" | "memory") => string;
  readonly timeoutMs?: number;
  readonly maxHeapMb?: number;
}

/**
 * Runs one job at a time on a worker thread, which exists only while it is in use. Users are served round-robin. A job
 * that exceeds its time or memory ends the thread, and the next job starts another.
 */
export class JobThread<Job, Result> {
  private readonly options: JobThreadOptions;
  private readonly turns: Shares;
  private worker: Worker | undefined;
  private idle: NodeJS.Timeout | undefined;

  constructor(options: JobThreadOptions) {
    this.options = options;
    this.turns = new Shares({ total: 1, waiting: options.maxWaitingPerUser });
  }

  /** Throws TooManyRequests if the user's queue is full, and RequestEntityTooLarge. `signal` ends only the wait. */
  run(job: Job, user: User, transfer: readonly Transferable[] = [], signal?: AbortSignal): Promise<Result> {
    return this.turns.run(flowOf(user).key, () => this.send(job, transfer), signal);
  }

  private send(job: Job, transfer: readonly Transferable[]): Promise<Result> {
    const { exceeded, timeoutMs = TIMEOUT_MS } = this.options;
    clearTimeout(this.idle);
    const worker = (this.worker ??= this.start());
    return new Promise((resolve, reject) => {
      const settle = (): void => {
        clearTimeout(timer);
        this.idle = setTimeout(() => this.stop(), IDLE_MS).unref();
        worker.off("message", onMessage);
        worker.off("error", onError);
      };
      const fail = (error: Error): void => {
        settle();
        this.stop();
        reject(error);
      };
      const onMessage = (result: Result): void => {
        settle();
        resolve(result);
      };
      const onError = (error: Error): void =>
        fail(hasCode(error, "ERR_WORKER_OUT_OF_MEMORY") ? tooLarge(exceeded("memory")) : error);
      const timer = setTimeout(() => fail(tooLarge(exceeded("time"))), timeoutMs);
      worker.on("message", onMessage);
      worker.on("error", onError);
      worker.postMessage(job, transfer);
    });
  }

  private start(): Worker {
    const { program, maxHeapMb = MAX_HEAP_MB } = this.options;
    const worker = new Worker(program, { execArgv: [], resourceLimits: { maxOldGenerationSizeMb: maxHeapMb } });
    // An error between jobs must neither crash the server nor leave the next job without a thread.
    worker.on("error", () => {
      if (this.worker === worker) this.stop();
    });
    worker.unref();
    return worker;
  }

  private stop(): void {
    void this.worker?.terminate();
    this.worker = undefined;
  }
}

const tooLarge = (message: string): TriremeError => new TriremeError("RequestEntityTooLarge", message);

/** Returns the `main.ts` beside a module when running from source, or else the bundle with this name. */
export function programBeside(moduleUrl: string, bundle: string): URL {
  return new URL(moduleUrl.endsWith(".ts") ? "./main.ts" : `./${bundle}.mjs`, moduleUrl);
}
