import type { Watchdog as RealWatchdog } from "../../../../services/node-agent/src/node/fencing/watchdog.ts";
import { currentProcess } from "./context.ts";
import { Inode } from "./disk.ts";

/** Replaces the function of node:os. Returns seconds. */
export const uptime = (): number => currentProcess().machine.uptimeMs / 1000;

/** Replaces the shell that kills cgroups after a deadline. It outlives the agent, and its file is not synced. */
export class Watchdog implements Pick<RealWatchdog, keyof RealWatchdog> {
  private readonly machine = currentProcess().machine;
  private readonly file: string;

  constructor(file: string) {
    this.file = file;
  }

  arm(deadlineMs: number, groups: readonly string[]): void {
    const { disk } = this.machine;
    this.killIfExpired();
    const file = disk.find(this.file) ?? disk.put(this.file, new Inode("file"));
    file.text = [Math.floor(deadlineMs / 1000), ...groups].join("\n");
    this.revive();
  }

  groups(): string[] {
    return this.lines().slice(1);
  }

  disarm(): void {
    this.killIfExpired();
    this.machine.disk.remove(this.file);
  }

  revive(): void {
    if (this.groups().length === 0 || this.machine.isRunning(this.file)) return;
    const shell = this.machine.spawn(this.file);
    const check = (): void => {
      this.killIfExpired();
      shell.isAlive = this.lines().length > 0;
      shell.after(1000, check);
    };
    shell.after(5, check);
  }

  private lines(): string[] {
    return this.machine.disk.find(this.file)?.text.split("\n") ?? [];
  }

  private killIfExpired(): void {
    const { machine } = this;
    const [seconds, ...groups] = this.lines();
    if (machine.uptimeMs < Number(seconds) * 1000) return;
    for (const container of groups.flatMap((group) => machine.containerIn(group) ?? [])) {
      machine.note(`the watchdog kills ${container.process.name}`);
      machine.context.count("containers fenced");
      container.process.isAlive = false;
    }
  }
}
