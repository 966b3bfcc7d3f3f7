// oxlint-disable-next-line no-restricted-imports -- sets the time of a file before it appears
import { existsSync, readFileSync, renameSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { constants, setPriority, uptime } from "node:os";
import { TriremeError, ignoringSync } from "@trireme/base";
import { startProgram, tryProgramSync } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";

/**
 * `$1` is a file that lists cgroup directories, one per line. `cgroup.kill` (cgroup v2, Linux 5.14) also kills processes
 * that are being forked. Without it, the next run does.
 */
const KILL = `
while read -r group; do
  [ -e "$group/cgroup.kill" ] && echo 1 > "$group/cgroup.kill"
  kill -KILL $(find "$group" -name cgroup.procs -exec cat {} +)
done < "$1"`;

/**
 * The file's modification time is the deadline in seconds since
 * boot, so that an extension is atomic and works on a full disk. The script exits once the file is removed.
 */
const SCRIPT = `
while [ -e "$1" ]; do
  read -r now rest < /proc/uptime
  if [ "\${now%.*}" -ge "$(stat -c %Y "$1")" ]; then ${KILL}; fi
  sleep 1
done`;

/**
 * A shell process that kills the processes of cgroups after a deadline, even if the agent is frozen or dead. The next
 * agent adopts it. Times are milliseconds since boot, which include a suspension of the machine.
 */
export class Watchdog {
  private readonly file: string;
  private readonly log: Logger;
  private started: number | undefined;

  constructor(file: string, log: Logger) {
    this.file = file;
    this.log = log;
  }

  /** Replaces the deadline and the cgroups. Throws if the process cannot be started. */
  arm(deadlineMs: number, groups: readonly string[]): void {
    const { file } = this;
    const seconds = Math.floor(deadlineMs / 1000);
    const text = groups.map((group) => `${group}\n`).join("");
    this.killIfExpired();
    if (existsSync(file)) utimesSync(file, seconds, seconds);
    if (read(file) !== text) {
      writeFileSync(`${file}.new`, text);
      utimesSync(`${file}.new`, seconds, seconds);
      renameSync(`${file}.new`, file);
    }
    this.revive();
  }

  /** Returns the cgroups, which an earlier agent may have set. */
  groups(): string[] {
    return read(this.file).split("\n").filter(Boolean);
  }

  disarm(): void {
    this.killIfExpired();
    const pid = this.pid();
    if (pid !== undefined) process.kill(pid, "SIGKILL");
    for (const file of [this.file, `${this.file}.pid`]) rmSync(file, { force: true });
  }

  /** Starts the process if a deadline is set and it does not run. */
  revive(): void {
    if (read(this.file) === "" || this.pid() !== undefined) return;
    const child = startProgram(["sh", "-c", SCRIPT, "trireme-watchdog", this.file], {
      detached: true,
      stdio: "ignore",
    });
    child.on("error", (err) => this.log.error("failed to start fencing watchdog", { err })).unref();
    if (child.pid === undefined) throw new TriremeError("ServiceUnavailable", "the fencing watchdog did not start");
    this.started = child.pid;
    try {
      setPriority(child.pid, constants.priority.PRIORITY_HIGHEST);
    } catch (err) {
      this.log.warn("failed to raise priority of fencing watchdog", { err });
    }
    writeFileSync(`${this.file}.pid`, String(child.pid));
  }

  /**
   * The pods may have been replaced once the deadline has passed. After a suspension of the machine, or if the process
   * has died, the agent can reach the control plane before the process has killed them.
   */
  private killIfExpired(): void {
    if ((statSync(this.file, { throwIfNoEntry: false })?.mtimeMs ?? Infinity) > uptime() * 1000) return;
    const { error } = tryProgramSync(["sh", "-c", KILL, "trireme-fence", this.file], { stdio: "ignore" });
    if (error !== undefined) throw error;
    this.log.warn("fencing deadline has passed, killed any fenced pods that still ran");
  }

  private pid(): number | undefined {
    const pid = this.started ?? Number(read(`${this.file}.pid`));
    return read(`/proc/${pid}/cmdline`).endsWith(`\0${this.file}\0`) ? pid : undefined;
  }
}

function read(file: string): string {
  return ignoringSync(["ENOENT", "ESRCH"], () => readFileSync(file, "utf8")) ?? "";
}
