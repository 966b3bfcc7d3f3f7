import { existsSync, readFileSync } from "node:fs";
import type { Node, Pod } from "@trireme/api";
import { type Clock, ignoringSync, untilNextPeriod } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { EndFact } from "../../model/facts.ts";
import type { PodEvents } from "../../model/lifecycle/messages.ts";
import { shutdownStep } from "./shutdown-step.ts";

const CHECK_MS = { idle: 1000, active: 500 };
/** Status message for pods terminated by a node shutdown, the same as kubelet's. */
const MESSAGE = "Pod was terminated in response to imminent node shutdown.";

export interface NodeShutdownOptions {
  /** File whose presence signals a node shutdown. It contains the total grace period in seconds. */
  readonly file: string | undefined;
  /** The pods that are bound to this node. */
  readonly pods: () => readonly Pod[];
  readonly node: () => Node | undefined;
  /** Returns the number of processes in a pod. */
  readonly processesOf: (uid: string) => number;
  readonly end: (pod: Pod, end: EndFact) => void;
  readonly events: Pick<PodEvents, "normal">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Terminates pods in priority order, lowest first, before the machine powers off. */
export class NodeShutdown {
  private readonly options: NodeShutdownOptions;
  /** Monotonic time by which all pods should have ended. */
  private deadline: number | undefined;
  private cancel: (() => void) | undefined;

  constructor(options: NodeShutdownOptions) {
    this.options = options;
  }

  /** Whether a shutdown is in progress, in which case new pods are rejected. */
  get isActive(): boolean {
    return this.deadline !== undefined;
  }

  start(): void {
    if (this.options.file === undefined) return;
    this.check();
    const periodMs = this.isActive ? CHECK_MS.active : CHECK_MS.idle;
    this.cancel = this.options.clock.after(untilNextPeriod(this.options.clock, periodMs), () => this.start());
  }

  stop(): void {
    this.cancel?.();
  }

  private check(): void {
    const { clock, end, events, log, node, pods, processesOf } = this.options;
    const seconds = this.readFile();
    if (seconds === undefined) {
      this.deadline = undefined;
      return;
    }
    if (this.deadline === undefined) {
      this.deadline = clock.monotonic() + seconds * 1000;
      log.info("node is shutting down", { seconds });
      const object = node();
      if (object !== undefined) events.normal(object, "NodeShutdown", "Shutdown manager detected shutdown event");
    }
    const running = pods().filter(({ metadata }) => processesOf(metadata.uid ?? "") > 0);
    // `end` is a no-op for pods that are already terminating.
    for (const { pod, graceSeconds } of shutdownStep(running, (this.deadline - clock.monotonic()) / 1000)) {
      end(pod, { phase: "Failed", reason: "Terminated", message: MESSAGE, graceSeconds, isDrained: true });
    }
  }

  private readFile(): number | undefined {
    // The file is almost always absent, and creating an error costs more than the whole check.
    if (!existsSync(this.options.file!)) return undefined;
    return ignoringSync("ENOENT", () => Number.parseInt(readFileSync(this.options.file!, "utf8"), 10) || 0);
  }
}
