import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("reaper.sh", import.meta.url));

/**
 * Cleans up the resources of a run. A separate process waits until this one exits, so this also works after `kill -9`.
 */
export class Reaper {
  /** Name prefix for all namespaces and links created by this run. */
  readonly prefix = `tf${process.pid}`;
  /** Directory that holds all files created by this run. */
  readonly dir = mkdtempSync(join(tmpdir(), "trireme-faults-"));
  private readonly child: ChildProcess;

  constructor() {
    const stdio = ["pipe", "ignore", "inherit"] as const;
    this.child = spawn("bash", [SCRIPT, this.prefix, this.dir], { stdio: [...stdio], detached: true });
  }

  /** Runs the cleanup. Returns the resources that could not be removed. */
  async finish(): Promise<string[]> {
    const gone = new Promise((resolve) => this.child.once("exit", resolve));
    this.child.stdin?.end();
    await gone;
    return this.leftovers();
  }

  private leftovers(): string[] {
    const lines = (text: string, what: string): string[] =>
      text.split("\n").filter((line) => line.includes(what) && !line.includes(SCRIPT));
    const commands = readdirSync("/proc")
      .filter((pid) => /^\d+$/.test(pid) && pid !== String(process.pid))
      .map((pid) => commandOf(pid));
    return [
      ...lines(execFileSync("ip", ["netns", "list"], { encoding: "utf8" }), this.prefix),
      ...lines(execFileSync("ip", ["-o", "link"], { encoding: "utf8" }), `${this.prefix}@`),
      ...lines(readFileSync("/proc/mounts", "utf8"), this.dir),
      ...lines(execFileSync("losetup", ["-a"], { encoding: "utf8" }), this.dir),
      ...lines(commands.join("\n"), this.dir),
      ...(existsSync(this.dir) ? [this.dir] : []),
    ];
  }
}

/** Returns a process's command line; empty if it has exited. */
function commandOf(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "latin1").replaceAll("\0", " ");
  } catch (error) {
    if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) return "";
    throw error;
  }
}
