import type { ChildProcess } from "node:child_process";
import {
  closeSync,
  copyFileSync,
  existsSync,
  openSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { setPriority } from "node:os";
import {
  type ChildSpec,
  type ProcessId,
  type SupervisorSpec,
  isAlive,
  isWanted,
  processIdOf,
  readLivePid,
  signalProcess,
  writePidFile,
} from "@trireme/machine";
import { startProgram } from "@trireme/system";
import { INITIAL_RESTART_STATE, type RestartState, decideRestart, isFinal } from "./decide.ts";
import { watchPath } from "./file-watcher.ts";
import { prepareSandbox, syncView, syncedFiles, viewOf } from "./view.ts";

/** Interval for polling adopted processes. This process is not their parent, so it receives no exit event. */
const ADOPTED_POLL_MS = 250;
/** Interval for rotating logs. All other housekeeping is triggered by changes. */
const HOUSEKEEPING_MS = 30_000;
/** Delay after the change of a file. Keys and certificates change together, and each reload of NATS disconnects clients. */
const SETTLE_MS = 100;
/** Size at which a log is rotated (copied to `.1` and truncated). A busy process reaches it in a few days. */
const MAX_LOG_BYTES = 32 * 1024 * 1024;
const SANDBOX_ENVIRONMENT = { HOME: "/", TMPDIR: "/tmp", TRIREME_TOKEN: undefined, TRIREME_UNPRIVILEGED: "1" };

/** Writes one JSON line. The supervisor has no logging library, to stay small. */
export type Log = (message: string, keys: Readonly<Record<string, unknown>>) => void;

interface Child {
  spec: ChildSpec;
  restart: RestartState;
  running?: ProcessId;
  startedAt: number;
  /** Whether the process was started by a previous supervisor. */
  adopted: boolean;
  timer?: NodeJS.Timeout;
  /** The ctime of the `reloads` file when the child last loaded it. Initially undefined for an adopted child. */
  loaded?: number;
}

/**
 * Runs the processes of one spec: starts them, adopts those of a previous supervisor, and restarts them with backoff.
 *
 * Invariant: it stops a child only for its `stopFile`. Children keep running when it exits, and the next supervisor adopts them.
 */
export class Supervisor {
  private readonly children = new Map<string, Child>();
  private readonly unwrittenPids = new Map<string, ProcessId>();
  private readonly log: Log;
  private housekeeping: NodeJS.Timeout | undefined;
  private adoptedPoll: NodeJS.Timeout | undefined;
  private settling: NodeJS.Timeout | undefined;
  private unwatch: (() => void)[] = [];

  constructor(log: Log) {
    this.log = log;
  }

  /** Applies a spec: starts or adopts new children, and stops managing those that are no longer listed. */
  apply(spec: SupervisorSpec): void {
    const wanted = new Map(spec.children.map((child) => [child.name, child]));
    for (const [name, child] of this.children) {
      if (wanted.has(name)) continue;
      clearTimeout(child.timer);
      this.children.delete(name);
    }
    for (const childSpec of spec.children) {
      const known = this.children.get(childSpec.name);
      if (known !== undefined) {
        // A running child keeps its old command until it exits.
        known.spec = childSpec;
        continue;
      }
      const child: Child = { spec: childSpec, restart: INITIAL_RESTART_STATE, startedAt: 0, adopted: false };
      this.children.set(childSpec.name, child);
      this.adopt(child);
    }
    this.housekeeping ??= setInterval(() => this.housekeep(), HOUSEKEEPING_MS);
    this.housekeep();
    this.pollAdopted();
  }

  /** Stops managing the children, which keep running. */
  stop(): void {
    clearInterval(this.housekeeping);
    clearTimeout(this.settling);
    clearTimeout(this.adoptedPoll);
    for (const unwatch of this.unwatch) unwatch();
    for (const child of this.children.values()) clearTimeout(child.timer);
    this.children.clear();
  }

  /** Writes a pid file. If that fails, for example on a full disk, housekeeping retries. */
  recordPid(file: string, id: ProcessId): void {
    try {
      writePidFile(file, id);
      this.unwrittenPids.delete(file);
    } catch (thrown) {
      if (!this.unwrittenPids.has(file))
        this.log("failed to write pid file, will retry", { file, err: String(thrown) });
      this.unwrittenPids.set(file, id);
    }
  }

  private adopt(child: Child): void {
    const found = readLivePid(child.spec.pidFile);
    if (found === undefined) return;
    child.running = found;
    child.adopted = true;
    child.startedAt = performance.now();
    this.log("child adopted", { child: child.spec.name, pid: found.pid });
  }

  private start(child: Child): void {
    const { spec } = child;
    // Do not start yet. Housekeeping checks these files again.
    if (!isWanted(spec)) return;
    child.startedAt = performance.now();
    child.adopted = false;
    const onError = (thrown: unknown): void => {
      this.log("failed to start child", { child: spec.name, command: spec.command[0], err: (thrown as Error).message });
      this.onExit(child, undefined);
    };
    let output: number | undefined;
    let started: ChildProcess;
    try {
      const command = spec.sandbox === undefined ? spec.command : prepareSandbox(spec.command, spec.sandbox);
      output = openSync(spec.logFile, "a", 0o600);
      started = startProgram(command, {
        detached: true,
        stdio: ["ignore", output, output],
        env: { ...process.env, ...(spec.sandbox && SANDBOX_ENVIRONMENT), ...spec.env },
        cwd: "/",
      });
    } catch (thrown) {
      return onError(thrown);
    } finally {
      if (output !== undefined) closeSync(output);
    }
    if (spec.reloads !== undefined) child.loaded = changedAt(spec);
    started.once("error", onError);
    if (started.pid === undefined) return;
    const id = processIdOf(started.pid) ?? { pid: started.pid, startTime: "" };
    child.running = id;
    this.recordPid(spec.pidFile, id);
    if (spec.nice !== undefined) this.setNice(id, spec.nice);
    started.unref();
    this.log("child started", { child: spec.name, pid: started.pid });
    started.once("exit", (code, signal) => {
      if (child.running !== id) return;
      this.log("child exited", { child: spec.name, pid: id.pid, code, signal });
      if (isFinal(code, spec.final?.code)) this.markFinal(spec, code);
      this.onExit(child, id);
    });
  }

  /** Writes the marker file that prevents restarts. If that fails, the child is restarted and exits again. */
  private markFinal(spec: ChildSpec, code: number | null): void {
    const file = spec.final?.file ?? "";
    try {
      writeFileSync(file, `${JSON.stringify({ child: spec.name, code, time: new Date().toISOString() })}\n`, {
        mode: 0o600,
        // The folder is the child's, which could have left a link.
        flag: "wx",
      });
      this.log("child will not be restarted", { child: spec.name, code, until: `${file} is removed` });
    } catch (thrown) {
      this.log("failed to write marker file", { child: spec.name, file, err: String(thrown) });
    }
  }

  private setNice(id: ProcessId, nice: number): void {
    try {
      setPriority(id.pid, nice);
    } catch (thrown) {
      this.log("failed to set priority", { pid: id.pid, nice, err: String(thrown) });
    }
  }

  private onExit(child: Child, id: ProcessId | undefined): void {
    if (child.running !== id || child.timer !== undefined) return;
    delete child.running;
    if (this.children.get(child.spec.name) !== child) return;
    const { state, delayMs } = decideRestart(child.restart, performance.now() - child.startedAt);
    child.restart = state;
    child.timer = setTimeout(() => {
      delete child.timer;
      this.housekeep();
    }, delayMs);
  }

  private pollAdopted(): void {
    for (const child of this.children.values()) {
      if (!child.adopted || child.running === undefined || isAlive(child.running)) continue;
      this.log("adopted child exited", { child: child.spec.name, pid: child.running.pid });
      this.onExit(child, child.running);
    }
    clearTimeout(this.adoptedPoll);
    if ([...this.children.values()].some(({ adopted, running }) => adopted && running !== undefined)) {
      this.adoptedPoll = setTimeout(() => this.pollAdopted(), ADOPTED_POLL_MS);
    }
  }

  private housekeep(): void {
    clearTimeout(this.settling);
    this.settling = undefined;
    for (const [file, id] of this.unwrittenPids) this.recordPid(file, id);
    // Watch the files before reading them, so that no change is missed.
    for (const unwatch of this.unwatch) unwatch();
    this.unwatch = [...this.children.values()]
      .flatMap(({ spec }) => [spec.needsFile, ...(spec.sandbox ? syncedFiles(spec.sandbox) : [spec.reloads])])
      .filter((file) => file !== undefined)
      .map((file) => watchPath(file, () => (this.settling ??= setTimeout(() => this.housekeep(), SETTLE_MS))));
    for (const child of this.children.values()) {
      const { name, sandbox } = child.spec;
      if (sandbox)
        syncView(sandbox, (file, err) => this.log("failed to copy file", { child: name, file, err: String(err) }));
      if (child.running === undefined && child.timer === undefined) this.start(child);
      this.terminateIfStopped(child);
      this.reload(child);
      this.rotateLog(child.spec.logFile);
    }
  }

  /** Sends SIGTERM while the child's `stopFile` exists. */
  private terminateIfStopped({ running, spec }: Child): void {
    if (running === undefined || !exists(spec.stopFile) || !isAlive(running)) return;
    signalProcess(running.pid, "SIGTERM");
    this.log("child terminated", { child: spec.name, pid: running.pid, file: spec.stopFile });
  }

  /** Sends SIGHUP if the `reloads` file has changed. An adopted child is always signalled once. */
  private reload(child: Child): void {
    const { running, spec } = child;
    if (spec.reloads === undefined || running === undefined || !isAlive(running)) return;
    const now = changedAt(spec);
    if (now === child.loaded) return;
    child.loaded = now;
    process.kill(running.pid, "SIGHUP");
    this.log("child reloaded", { child: spec.name, pid: running.pid, file: spec.reloads });
  }

  private rotateLog(path: string): void {
    try {
      const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
      if (size < MAX_LOG_BYTES) return;
      // A child can give its log any size, and the copy would fill the disk.
      if (size > 2 * MAX_LOG_BYTES) truncateSync(path, 2 * MAX_LOG_BYTES);
      copyFileSync(path, `${path}.1`);
      // The log is open in append mode, so the child's next write goes to the new end of the file.
      truncateSync(path, 0);
    } catch (thrown) {
      this.log("failed to truncate log", { path, err: String(thrown) });
    }
  }
}

function exists(file: string | undefined): boolean {
  return file !== undefined && existsSync(file);
}

/** Returns the ctime in milliseconds of the `reloads` file that the child sees, or -1 if it does not exist. */
function changedAt({ reloads = "", sandbox }: ChildSpec): number {
  const path = sandbox === undefined ? reloads : viewOf(sandbox) + reloads.slice(sandbox.dir.length);
  return statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? -1;
}

export function readSpec(path: string): SupervisorSpec {
  return JSON.parse(readFileSync(path, "utf8")) as SupervisorSpec;
}
