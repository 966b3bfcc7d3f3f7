import { type ChildProcess, spawn } from "node:child_process";
import { type Machine, type Programs, SUPERVISOR_NODE_FLAGS, specFileOf } from "@trireme/machine";

/** A supervisor that runs as a child of this command. */
export interface Foreground {
  /** Signals the supervisor to reload its spec. */
  reload(): void;
  /** Resolves with the exit code. */
  readonly ended: Promise<number>;
  end(): void;
}

/**
 * Starts a machine's supervisor and forwards signals to it. The supervisor's children outlive it and are adopted by the
 * next supervisor.
 */
export function startForeground(host: Machine, programs: Programs): Foreground {
  const args = [...SUPERVISOR_NODE_FLAGS, `${programs.bundles}/supervisor.mjs`];
  const flags = [`--spec=${specFileOf(host)}`, `--pid-file=${host.dir}/run/supervisor.pid`];
  const child: ChildProcess = spawn(programs.node, [...args, ...flags], { stdio: "inherit" });
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) process.on(signal, () => child.kill(signal));
  const ended = new Promise<number>((resolve, reject) => {
    child.on("error", reject);
    child.on("close", (code) => resolve(code ?? 1));
  });
  return { ended, reload: () => void child.kill("SIGHUP"), end: () => void child.kill("SIGTERM") };
}
