import type { ChildProcess, Serializable } from "node:child_process";
import { fileURLToPath } from "node:url";
import { TriremeError } from "@trireme/base";
import { Shares } from "@trireme/overload";
import { startProgram } from "@trireme/system";
import { type User, flowOf } from "../request/user.ts";
import type { Ask, FromJob } from "./serve-jobs.ts";

/** Parsing 1 MB of YAML takes one to two seconds, or ten times as long on a busy machine. */
const TIMEOUT_MS = 30_000;
/** The syntax tree of 3 MB of YAML takes about 200 MB. */
const MAX_HEAP_MB = 512;
/** A process uses at least 40 MB, and is rarely needed. */
const IDLE_MS = 10_000;
/** The signals with which V8 ends a process that exceeds its heap or the size of an array. */
const OUT_OF_MEMORY: readonly unknown[] = ["SIGABRT", "SIGTRAP"];

export interface JobProcessOptions {
  /** The path of a module that calls `serveJobs`. */
  readonly program: string;
  readonly maxWaitingPerUser: number;
  /** Returns the message of the error for a job that exceeds a limit. */
  readonly exceeded: (limit: "time" | "memory") => string;
  readonly timeoutMs?: number;
  readonly maxHeapMb?: number;
}

/**
 * Runs one job at a time in a child process, which exists only while it is in use. Users are served round-robin. A job
 * that exceeds its time or memory ends the process, and the next job starts another. A worker thread would not do: one
 * large allocation beyond its limit aborts the whole server.
 */
export class JobProcess<Job, Result> {
  private readonly options: JobProcessOptions;
  private readonly turns: Shares;
  private child: ChildProcess | undefined;
  private idle: NodeJS.Timeout | undefined;

  constructor(options: JobProcessOptions) {
    this.options = options;
    this.turns = new Shares({ total: 1, waiting: options.maxWaitingPerUser });
  }

  /**
   * Throws TooManyRequests if the user's queue is full, and RequestEntityTooLarge. `answer` responds to the job's
   * questions, and must not reject. `signal` ends only the wait.
   */
  run(job: Job, user: User, answer?: Ask, signal?: AbortSignal): Promise<Result> {
    return this.turns.run(flowOf(user).key, () => this.send(job, answer), signal);
  }

  private async send(job: Job, answer: Ask | undefined): Promise<Result> {
    const { exceeded, timeoutMs = TIMEOUT_MS } = this.options;
    clearTimeout(this.idle);
    const child = (this.child ??= this.start());
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    // A process that could not start has no `send`. It reports each failure by an event.
    const post = (message: Serializable): void => void child.send?.(message, () => {});
    const onMessage = (message: FromJob): void => {
      if ("result" in message) resolve(message.result as Result);
      else void answer?.(message.question).then((response) => post({ id: message.id, response }));
    };
    const onExit = (code: number | null, signal: string | null): void => {
      if (OUT_OF_MEMORY.includes(signal)) reject(tooLarge(exceeded("memory")));
      else reject(new TriremeError("InternalError", `the process of a job has exited with ${code ?? signal}`));
    };
    const timer = setTimeout(() => reject(tooLarge(exceeded("time"))), timeoutMs);
    child.on("message", onMessage).on("error", reject).on("exit", onExit);
    try {
      post({ job });
      return await promise;
    } catch (thrown) {
      this.stop();
      throw thrown;
    } finally {
      clearTimeout(timer);
      this.idle = setTimeout(() => this.stop(), IDLE_MS).unref();
      child.off("message", onMessage).off("error", reject).off("exit", onExit);
    }
  }

  /** The process exits when its channel closes, so it ends with this one. */
  private start(): ChildProcess {
    const { program, maxHeapMb = MAX_HEAP_MB } = this.options;
    const child: ChildProcess = startProgram([process.execPath, `--max-old-space-size=${maxHeapMb}`, "--", program], {
      // Without this cache, a start from source takes seconds.
      env: program.endsWith(".ts") ? { NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE } : {},
      serialization: "advanced",
      stdio: ["ignore", "ignore", "ignore", "ipc"],
    });
    // A failure between jobs must neither crash the server nor leave the next job without a process.
    const onEnd = (): void => {
      if (this.child === child) this.stop();
    };
    child.on("error", onEnd).on("exit", onEnd).unref();
    child.channel?.unref();
    return child;
  }

  private stop(): void {
    // Without a process ID, `kill` could signal the whole process group.
    if (this.child?.pid !== undefined) this.child.kill("SIGKILL");
    this.child = undefined;
  }
}

const tooLarge = (message: string): TriremeError => new TriremeError("RequestEntityTooLarge", message);

/** Returns the `main.ts` beside a module when running from source, or else the bundle with this name. */
export function programBeside(moduleUrl: string, bundle: string): string {
  return fileURLToPath(new URL(moduleUrl.endsWith(".ts") ? "./main.ts" : `./${bundle}.mjs`, moduleUrl));
}
