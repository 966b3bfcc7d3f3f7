/** Programs that an administrator installs on a machine, to call the API of a provider. */
import { statSync } from "node:fs";
import { tryProgram } from "./programs.ts";

const KILL_SECONDS = 2;
const MAX_LOGGED = 2000;
/** The caller's other variables may contain a join token. */
const INHERITED = /^(?:PATH|HOME|(?:https?|no)_proxy)$/i;

/** Runs the hook once. Returns why it has failed, without its output, which may contain credentials. */
export type RunHook = (variables: Record<string, string>, signal?: AbortSignal) => Promise<string | undefined>;

/** Returns why the file must not be run, or else its version. */
export function inspectHook(path: string): { readonly problem?: string; readonly version?: number } {
  try {
    const { ctimeMs, mode, uid } = statSync(path);
    if (uid !== 0 || (mode & 0o022) !== 0) return { problem: `${path} can be changed by a user other than root` };
    return (mode & 0o100) === 0 ? { problem: `${path} is not executable` } : { version: ctimeMs };
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return { problem: `${path} ${code === "ENOENT" ? "does not exist" : `cannot be read (${code})`}` };
  }
}

type HookLog = Record<"info" | "warn", (message: string, keys: Record<string, unknown>) => void>;

export function hookRunner(path: string, timeoutSeconds: number, log: HookLog): RunHook {
  return async (variables, signal) => {
    const inherited = Object.entries(process.env).filter(([name]) => INHERITED.test(name));
    // timeout(1) signals the hook's whole process group, and bounds the run even if the caller dies.
    const command = ["timeout", "-k", String(KILL_SECONDS), String(timeoutSeconds), path];
    const { code, stderr } = await tryProgram(command, {
      env: { ...Object.fromEntries(inherited), ...variables },
      stdio: ["ignore", "ignore", "pipe"],
      timeout: (timeoutSeconds + 2 * KILL_SECONDS) * 1000,
      signal,
    });
    if (code === 0) {
      log.info("hook succeeded", { path });
      return undefined;
    }
    log.warn("hook failed", { path, code, stderr: stderr.slice(-MAX_LOGGED) });
    return code === 124 ? `it did not finish in ${timeoutSeconds} s` : `it exited with code ${code}`;
  };
}
