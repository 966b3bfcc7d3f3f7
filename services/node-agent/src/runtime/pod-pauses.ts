import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Semaphore, TriremeError, ignoringSync, sleep } from "@trireme/base";
import { processesIn, thawGroup } from "@trireme/machine";
import { startProgram } from "@trireme/system";
import type { CgroupPaths } from "./pod-cgroups.ts";

const POLL_MS = 2;
/** As many as one backup has pauses. Frequent backups must not hide a probe that hangs. */
const MAX_PROBE_REPEATS = 6;

/**
 * Takes the limit in seconds and the cgroups. It thaws at the limit or at the end of its input, so even if the agent is
 * stopped or killed. It freezes too, so that no freeze can follow its thaw.
 */
const SCRIPT = `
trap '' HUP INT TERM PIPE
limit=$1; shift
write() { if [ -e "$1/freezer.state" ]; then echo $2 >"$1/freezer.state"; else echo $3 >"$1/cgroup.freeze"; fi; }
for group; do write "$group" FROZEN 1; done
echo
timeout --foreground --signal=KILL "$limit" cat
for group; do write "$group" THAWED 0; done`;

interface Pause {
  readonly uids: readonly string[];
  readonly abort: AbortController;
  readonly ended: Promise<unknown>;
}

/** Freezes pods for a bounded time. A node has one pause at a time, which keeps each one short. */
export class PodPauses {
  private readonly parent: string;
  private readonly roots: string[];
  private readonly cgroups: CgroupPaths;
  private readonly queue = new Semaphore(1);
  private readonly observers = new Set<(uids: readonly string[]) => void>();
  private current: Pause | undefined;

  constructor(parent: string, roots: string[], cgroups: CgroupPaths) {
    this.cgroups = cgroups;
    this.parent = parent;
    this.roots = roots;
  }

  /** Thaws the pods of a pause whose shell was killed together with the previous agent. */
  thawAll(): void {
    thawGroup(this.parent, this.roots);
  }

  processesOf(uids: readonly string[]): ReadonlySet<number> {
    return new Set(uids.flatMap((uid) => [...processesIn(this.cgroups.pathOf(uid), this.roots)]));
  }

  /** Ends a pod's pause, which must not use up its grace period. */
  interrupt(uid: string): void {
    if (!this.current?.uids.includes(uid)) return;
    this.current.abort.abort(new TriremeError("Conflict", "a pod was deleted while it was paused"));
  }

  async untilRunning(uid: string): Promise<void> {
    while (this.current?.uids.includes(uid)) await this.current.ended;
  }

  /** Runs a probe once the pod is not paused. Repeats it if it has failed and a pause has begun meanwhile. */
  async probe<T extends { readonly ok: boolean }>(uid: string, check: () => Promise<T>, repeats = 0): Promise<T> {
    let wasPaused = false;
    const observer = (uids: readonly string[]): void => {
      wasPaused ||= uids.includes(uid);
    };
    this.observers.add(observer);
    if (this.current !== undefined) await this.untilRunning(uid);
    const result = await check().finally(() => this.observers.delete(observer));
    return wasPaused && !result.ok && repeats < MAX_PROBE_REPEATS ? this.probe(uid, check, repeats + 1) : result;
  }

  /**
   * Runs `work` while the pods are frozen, and reports the length of the pause to `onEnd`. Resolves only if they
   * were frozen throughout. At `limitMs`, thaws them, aborts the signal of `work`, and throws Timeout.
   */
  during(
    uids: readonly string[],
    limitMs: number,
    work: (signal: AbortSignal) => Promise<void>,
    onEnd: (ms: number) => void,
  ): Promise<void> {
    const groups = uids.flatMap((uid) => this.freezerOf(uid) ?? []);
    if (groups.length === 0) return work(new AbortController().signal);
    return this.queue.run(async () => {
      const began = performance.now();
      const args = ["-c", SCRIPT, "trireme-pause", (Math.max(1, limitMs) / 1000).toFixed(3), ...groups];
      const shell = startProgram(["sh", ...args], { detached: true, stdio: ["pipe", "pipe", "ignore"] });
      const abort = new AbortController();
      const { signal } = abort;
      const late = new TriremeError("Timeout", "the pause has reached its limit");
      const ended = once(shell, "exit")
        .then(() => {
          // The shell may have been killed.
          for (const uid of uids) thawGroup(this.cgroups.pathOf(uid), this.roots);
          abort.abort(late);
        })
        .catch((error: unknown) => abort.abort(error))
        .finally(() => {
          this.current = undefined;
          // An agent that was stopped sees the exit late, but the shell has thawed the pods at the limit.
          onEnd(Math.min(limitMs, performance.now() - began));
        });
      signal.addEventListener("abort", () => shell.stdin.destroy());
      this.current = { uids, abort, ended };
      for (const observer of this.observers) observer(uids);
      try {
        await once(shell.stdout, "data", { signal });
        while (!groups.every(isFrozen) && !signal.aborted) await sleep(POLL_MS);
        signal.throwIfAborted();
        await work(signal);
        if (!groups.every(isFrozen)) throw late;
      } catch (error) {
        throw signal.aborted ? signal.reason : error;
      } finally {
        abort.abort();
        await ended;
      }
    });
  }

  /** Returns the directory that freezes a pod. Prefers cgroup v2, where SIGKILL ends a frozen process at once. */
  private freezerOf(uid: string): string | undefined {
    const groups = this.roots.map((root) => join(root, this.cgroups.pathOf(uid)));
    const unified = groups.find((group) => /^populated 1\nfrozen/.test(read(group, "cgroup.events") ?? ""));
    return unified ?? groups.find((group) => existsSync(join(group, "freezer.state")));
  }
}

/** Whether all processes have stopped. A removed cgroup has none. */
function isFrozen(group: string): boolean {
  const state = read(group, "freezer.state") ?? read(group, "cgroup.events");
  return state === undefined || /^(?:FROZEN|frozen 1)$/m.test(state);
}

function read(group: string, file: string): string | undefined {
  return ignoringSync(["ENOENT", "ENODEV"], () => readFileSync(join(group, file), "utf8"));
}
