import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync, readdirSync } from "node:fs";
import { must } from "../guarantees/violation.ts";
import type { Member } from "./member.ts";
import { until } from "./waiting.ts";

/** A thread in tracing stop for this long is assumed to be suspended by an injected delay. */
const SUSPENDED_MS = 150;

/** Longer than any scenario. */
const FOREVER = "600s";

/** Whether a system call is suspended on entry or on exit. */
export type Moment = "before" | "after";

/** Injects faults into a member's system calls with strace. */
export class Trace {
  private readonly member: Member;
  private readonly strace: ChildProcess;
  private output = "";

  private constructor(member: Member, strace: ChildProcess) {
    this.member = member;
    this.strace = strace;
    strace.stderr?.on("data", (data: Buffer) => (this.output += data.toString()));
  }

  /** Injects a fault into the system call `call`. `what` uses the syntax of strace's `-e inject`. */
  static async inject(member: Member, call: string, what: string): Promise<Trace> {
    const args = ["-f", "-e", `trace=${call}`, "-e", `inject=${call}:${what}`, "-p", String(member.pid)];
    const strace = spawn("strace", args, { stdio: ["ignore", "ignore", "pipe"] });
    const trace = new Trace(member, strace);
    await until(`strace of ${member.name}`, () => trace.output.includes("attached"));
    return trace;
  }

  /** Suspends the next invocation of the system call `call`. */
  static suspend(member: Member, call: string, moment: Moment): Promise<Trace> {
    const delay = moment === "before" ? "delay_enter" : "delay_exit";
    return Trace.inject(member, call, `${delay}=${FOREVER}:when=1`);
  }

  /** Waits until a call is suspended. */
  async suspended(): Promise<void> {
    let since: number | undefined;
    await until(`a suspended call of ${this.member.name}`, () => {
      const now = performance.now();
      if (!stoppedThread(this.member.pid)) since = undefined;
      else since ??= now;
      return since !== undefined && now - since > SUSPENDED_MS;
    });
  }

  get calls(): string {
    return this.output;
  }

  /** Stops tracing; the member continues. */
  async release(): Promise<void> {
    if (this.strace.exitCode !== null || this.strace.signalCode !== null) return;
    const gone = new Promise((resolve) => this.strace.once("exit", resolve));
    this.strace.kill("SIGINT");
    await gone;
  }

  /** Kills the member while its call is suspended. */
  async killSuspended(): Promise<void> {
    must(stoppedThread(this.member.pid), `no call of ${this.member.name} is suspended`);
    const ended = this.member.kill();
    // Kill strace too. It would otherwise hold back the member's exit until the injected delay has elapsed.
    this.strace.kill("SIGKILL");
    await ended;
  }
}

/** Whether a thread is in tracing stop. */
function stoppedThread(pid: number): boolean {
  return readdirSync(`/proc/${pid}/task`).some((task) => {
    try {
      return /^State:\s+t/m.test(readFileSync(`/proc/${pid}/task/${task}/status`, "utf8"));
    } catch (error) {
      if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) return false;
      throw error;
    }
  });
}
