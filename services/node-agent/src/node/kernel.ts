import { release } from "node:os";
import { type Clock, untilNextPeriod } from "@trireme/base";
import { type KernelProblem, NODE_SYSCTLS, loadKernelModules, setSysctls, stopProcesses } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";

/** Sysctls have no change events. A check reads four files in /proc, at the tick of the node's status check. */
const CHECK_MS = 1000;
const RETRY_MS = 5000;

export interface NodeKernelOptions {
  /** The node's data directory. */
  readonly dir: string;
  /** Records a Warning event on the Node. */
  readonly warn: (reason: string, message: string) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Loads the kernel modules and keeps the sysctls that a node needs. */
export class NodeKernel {
  private readonly options: NodeKernelOptions;
  /** Undefined until the first check has ended. */
  private problems: readonly KernelProblem[] | undefined;
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: NodeKernelOptions) {
    this.options = options;
  }

  /** Why the node is not ready, or undefined if the kernel has everything. */
  get problem(): string | undefined {
    return describeProblems(this.problems ?? [], release());
  }

  /** Resolves after the first check. */
  async start(): Promise<void> {
    const { clock, log } = this.options;
    await this.check().catch((err: unknown) => log.error("failed to check kernel", { err }));
    const delayMs = untilNextPeriod(clock, this.problems?.length === 0 ? CHECK_MS : RETRY_MS);
    if (!this.stopped) this.cancel = clock.after(delayMs, () => void this.start());
  }

  stop(): void {
    this.stopped = true;
    this.cancel?.();
  }

  private async check(): Promise<void> {
    const { dir, log, warn } = this.options;
    const before = this.problems;
    const message = this.problem;
    if (before?.length === 0) {
      const { changed, problems } = setSysctls(NODE_SYSCTLS);
      if (changed.length > 0) {
        log.warn("sysctls restored", { names: changed });
        warn("SysctlRestored", `Restored ${changed.join(", ")}, which another process had changed`);
      }
      if (problems.length === 0) return;
    }
    const missing = await loadKernelModules();
    const { problems } = setSysctls(NODE_SYSCTLS);
    // A missing module also explains its missing sysctls.
    this.problems = missing.length > 0 ? missing : problems;
    if (this.problem !== undefined && this.problem !== message) log.error("kernel not ready", { err: this.problem });
    // containerd checks for overlay only at its start. The supervisor starts it again.
    if (lacksOverlay(before ?? []) && !lacksOverlay(missing)) await stopProcesses(dir, ["containerd"]);
  }
}

function lacksOverlay(problems: readonly KernelProblem[]): boolean {
  return problems.some(({ modules }) => modules.includes("overlay"));
}

/** Returns the message of the Ready condition. `kernel` is the release of the running kernel. Pure. */
export function describeProblems(problems: readonly KernelProblem[], kernel: string): string | undefined {
  if (problems.length === 0) return undefined;
  const messages = problems.map(({ message }) => message);
  const commands = problems.map(({ command }) => command);
  const hint = problems.some(({ modules }) => modules.length > 0)
    ? ` (if a module is not found, install the modules of kernel ${kernel}, or reboot after a kernel upgrade)`
    : "";
  return `${messages.join("; ")}; run: ${commands.join(" && ")}${hint}`;
}
