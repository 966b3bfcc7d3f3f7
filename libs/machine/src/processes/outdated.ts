import { statSync } from "node:fs";
import { isAbsolute } from "node:path";
import { ignoringSync, pollUntil } from "@trireme/base";
import { signalProcess } from "../cgroups.ts";
import { commandOf, isAlive, readLivePid } from "./process-id.ts";
import { runsAsRoot } from "./sandbox.ts";
import { type ChildSpec, SPEC_VERSION, type SupervisorSpec } from "./supervisor-spec.ts";

/** Allows time for a store to transfer leadership, or an apiserver to drain requests, before exiting. */
const RESTART_TIMEOUT_MS = 60_000;
/** Grace period between SIGTERM and SIGKILL. */
const STOP_TIMEOUT_MS = 20_000;
const POLL_MS = 50;

/**
 * Whether a child needs a restart because its command or user differs from its spec or its program was replaced after
 * it started. False if the child is not running, since it will start with the current spec.
 */
export function isOutdated(child: ChildSpec): boolean {
  if (child.holdsConnections) return false;
  const pid = readLivePid(child.pidFile)?.pid;
  const running = pid === undefined ? [] : commandOf(pid).slice(0, -1);
  // The command line is empty during an exec.
  if (running.length === 0) return false;
  // Compare only the suffix: a wrapper such as `nsenter` execs the rest of its command line.
  const own = running.slice(running.lastIndexOf("--") + 1);
  if (own.join("\0") !== child.command.slice(-own.length).join("\0")) return true;
  if (child.sandbox !== undefined && runsAsRoot(pid!)) return true;
  if (isReplaced(pid!, running[0]!)) return true;
  const startedAt = statSync(child.pidFile).mtimeMs;
  return child.command.some((part) => part.endsWith(".mjs") && statSync(part).mtimeMs > startedAt);
}

/** Whether the file that a process has executed is no longer the one at `path`. */
function isReplaced(pid: number, path: string): boolean {
  const inodeOf = (file: string) => ignoringSync(["ENOENT", "ESRCH", "EACCES"], () => statSync(file).ino);
  const executed = isAbsolute(path) ? inodeOf(`/proc/${pid}/exe`) : undefined;
  // A wrapper may have executed its command since the first read.
  return executed !== undefined && executed !== inodeOf(path) && commandOf(pid)[0] === path;
}

/** Whether a running supervisor can run the specs of this release. */
export function runsCurrentSpecs(pid: number): boolean {
  return commandOf(pid).includes(`--spec-version=${SPEC_VERSION}`);
}

/**
 * Restarts a supervisor's outdated children one at a time and returns their names. `around` wraps each restart. If
 * the spec has changed, send SIGHUP to the supervisor first.
 */
export async function restartOutdated(
  { children }: SupervisorSpec,
  around = (_: ChildSpec, restart: () => Promise<void>): Promise<void> => restart(),
): Promise<string[]> {
  const restarted: string[] = [];
  for (const child of children.filter(isOutdated)) {
    await around(child, () => restart(child));
    restarted.push(child.name);
  }
  return restarted;
}

async function restart(child: ChildSpec): Promise<void> {
  const started = performance.now();
  const elapsed = (): number => performance.now() - started;
  let stopped: number | undefined;
  // Repeat, because the supervisor restarts the old command if it has not reloaded its spec yet.
  const step = (): boolean => {
    if (!isOutdated(child) && readLivePid(child.pidFile) !== undefined) return true;
    const pid = readLivePid(child.pidFile)?.pid;
    if (pid !== undefined && pid !== stopped) signalProcess(pid, "SIGTERM");
    else if (pid !== undefined && elapsed() > STOP_TIMEOUT_MS) signalProcess(pid, "SIGKILL");
    stopped = pid ?? stopped;
    return false;
  };
  const message = `${child.name} did not restart in time`;
  const fix = `see ${child.logFile}`;
  await pollUntil(step, { intervalMs: POLL_MS, timeoutMs: RESTART_TIMEOUT_MS, message, fix });
}

/** Terminates the named processes of a machine one after the other. Their supervisor must be stopped first. */
export async function stopProcesses(dir: string, names: readonly string[]): Promise<void> {
  for (const name of names) {
    const id = readLivePid(`${dir}/run/${name}.pid`);
    if (id === undefined) continue;
    signalProcess(id.pid, "SIGTERM");
    if (await pollUntil(() => !isAlive(id), { intervalMs: POLL_MS, timeoutMs: STOP_TIMEOUT_MS })) continue;
    signalProcess(id.pid, "SIGKILL");
    const message = `${name} (pid ${id.pid}) did not exit`;
    await pollUntil(() => !isAlive(id), {
      intervalMs: POLL_MS,
      timeoutMs: RESTART_TIMEOUT_MS - STOP_TIMEOUT_MS,
      message,
    });
  }
}
